#!/bin/bash
# Test: functional, 140 s
# Tests `ca rotate`, which gives the cluster a new root certificate authority (CA). Rotation must work while services
# are running, even if a node is down. Certificates from the old CA must then be refused.
set -uo pipefail
LAB=${LAB:-rotate}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

node_ip() { echo "192.168.77.$1"; } # $1 is the node number
# issuer_key_id NODE: prints the key identifier of the CA that signed the node's certificate.
issuer_key_id() {
	openssl x509 -in "/var/lib/swarm-lab/$LAB/$1/identity/cert.pem" -noout -ext authorityKeyIdentifier | tail -n 1
}
run_outside_cluster() { nsenter --net="/run/netns/swl-$LAB" "$@"; }
# call_with_cert DIR N: calls the manager on node number N with the node certificate in DIR, and prints the headers.
# The method is ClusterGet, which only operators may use. The answer "permission denied" (gRPC status 7) therefore
# shows that the certificate itself was accepted.
call_with_cert() {
	run_outside_cluster curl -sSk -m 30 --http2 --cert "$1/cert.pem" --key "$1/key.pem" -X POST \
		-H 'content-type: application/grpc' -H 'te: trailers' --data-binary "@$work_dir/empty-message" \
		-o /dev/null -D - "https://$(node_ip "$2"):2377/swarm.v1.Control/ClusterGet"
}
cert_is_accepted() { output_matches '^grpc-status: 7' call_with_cert "$@"; }
cert_is_refused() { output_matches '^grpc-status: 16|alert (unknown ca|bad certificate)' call_with_cert "$@"; }
# Runs swarmctl outside the cluster, as an operator would.
laptop_ctl() { XDG_CONFIG_HOME="$work_dir/laptop" run_outside_cluster "$(cat "$run_dir/bin")/swarmctl" "$@"; }

start_lab 4 3
printf '\0\0\0\0\0' >"$work_dir/empty-message" # an empty gRPC message
check "a service is created" ctl n1 service create -q --name web --replicas 4 --publish 8080:80 --update-monitor 100ms busybox \
	sh -c 'echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp'
containers_before=$(for i in 1 2 3; do list_containers "n$i"; done)
for operator in joe ann; do
	check "a client context is issued for the operator $operator" \
		eval "ctl n1 operator create $operator >'$work_dir/$operator.ctx'"
	check "the context is imported" laptop_ctl context import "$work_dir/$operator.ctx"
done
old_ca_id=$(issuer_key_id n1)
for i in 1 4; do mkdir "$work_dir/n$i" && cp "/var/lib/swarm-lab/$LAB/n$i/identity/"*.pem "$work_dir/n$i/"; done
for i in 1 4; do check "the certificate of n$i is accepted" within 10 cert_is_accepted "$work_dir/n$i" 2; done

echo "== rotation under load, with one node down"
"$lab_script" kill n4 agent
check "n4 is down" within 90 node_is n4 down
touch "$work_dir/load"
# Send 25 requests per second until $work_dir/load is removed or 300 seconds have passed.
run_outside_cluster python3 "$integration_dir/load.py" 25 300 "$(node_ip 1)" 8080 \
	"$work_dir/load" >"$work_dir/load.out" 2>&1 &
load_pid=$!
background_pids+=("$load_pid")
check "joe rotates the CA from a laptop" \
	output_matches 'rotated the root CA: 3 of 4 nodes' laptop_ctl --context joe ca rotate
check "joe's context still works, with its new certificate" laptop_ctl --context joe node ls
check "ann's context is refused with an explanation" \
	within 5 output_matches 'root CA was rotated' laptop_ctl --context ann node ls
check "ann gets a new context" eval "ctl n1 operator create ann >'$work_dir/ann.ctx' &&
	laptop_ctl context import --name ann2 '$work_dir/ann.ctx' && laptop_ctl --context ann2 node ls"
for i in 1 2 3; do
	check "n$i has a certificate from the new CA" output_differs "$old_ca_id" issuer_key_id "n$i"
	check "n$i refuses a certificate from the old CA" within 5 cert_is_refused "$work_dir/n1" $i
done
rm "$work_dir/load"
wait "$load_pid"
load_status=$?
check "no request was lost: $(head -n 1 "$work_dir/load.out")" test $load_status = 0

echo "== the node that was down returns"
"$lab_script" start n4
check "n4 is ready" within 30 node_is n4 ready
check "n4 has a certificate from the new CA" within 10 output_differs "$old_ca_id" issuer_key_id n4
check "the containers on the other nodes kept running" \
	output_is "$containers_before" eval 'for i in 1 2 3; do list_containers "n$i"; done | grep -F "$containers_before"'

echo "== rotation with all nodes up, followed by a restart"
old_ca_id=$(issuer_key_id n1)
check "the CA is rotated again" output_matches '4 of 4 nodes' ctl n2 ca rotate
for i in 1 2 3 4; do "$lab_script" kill "n$i" agent; done
for i in 1 2 3 4; do "$lab_script" start "n$i"; done
check "the worker is ready after all agents have restarted" within 60 node_is n4 ready
check "n3 uses the new CA" output_differs "$old_ca_id" issuer_key_id n3

echo "== rotation while a manager is cut off"
old_ca_id=$(issuer_key_id n3)
check "n3 has a session with a manager" within 60 output_matches "State: attached" ctl n3 info
"$lab_script" cut n3
check "n3 is down" within 90 node_is n3 down
check "the CA is rotated without n3" ctl n1 ca rotate
"$lab_script" heal
check "n3 gets a certificate from the new CA" within 120 output_differs "$old_ca_id" issuer_key_id n3
check "n3's manager is reachable again" within 120 output_matches '^(reachable|leader)' manager_state n3
finish_test
