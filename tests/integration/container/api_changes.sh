#!/bin/bash
# Test: functional, 70 s
# Changes "docker run" containers through the Docker API: names, networks, limits and files. Also tests the options
# that protect a container, and the log drivers syslog and journald.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-apichg}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"

field() { docker_cli inspect -f "{{$2}}" "$1"; } # CONTAINER FIELD
serve() { docker_cli run -d --init --name "$@" busybox sh -c 'echo hello >/tmp/index.html; exec httpd -f -h /tmp'; }
fetch() { docker_cli exec "$1" timeout "${3:-20}" wget -qO- "$2"; } # CONTAINER HOST [SECONDS]
gets_no_answer() { exits_with 143 fetch "$@" 2; } # CONTAINER HOST
exported_name() { docker_cli export "$1" | tar t | grep -E "^(\./|/)?$2$"; } # CONTAINER NAME

SWARM_AGENT_OPTIONS="--allow unconfined" start_lab 1 1
cd "$work_dir" || exit 1
echo "== names and networks"
check "a container starts" serve a
check "a second one starts" serve b
pid=$(field a .State.Pid) id=$(field a .Id)
check "containers on the default bridge reach each other" \
	within 10 output_is hello fetch b "$(field a .NetworkSettings.IPAddress)"
check "a container knows its own address" output_is "$(field a .NetworkSettings.IPAddress)" docker_cli exec a hostname -i
check "a name in use is refused" output_is 409 http_status '/containers/a/rename?name=b' -X POST
check "'rename' succeeds" docker_cli rename a web
check "the container keeps its ID and its process" output_is "/web $id $pid" field web '.Name}} {{.Id}} {{.State.Pid'
check "the old name is free" docker_cli create --name a busybox
check "a network is created" docker_cli network create net
check "'network connect' succeeds" docker_cli network connect --alias site net web
check "also for the second container" docker_cli network connect net b
for name in web site "${id:0:12}"; do check "$name is found on the network" within 10 output_is hello fetch b "$name"; done
check "a network that is missing is refused" fails_with "not found|no such" docker_cli network connect nothing web
check "'network disconnect' succeeds" docker_cli network disconnect net web
check "the name is gone" within 10 output_matches "bad address" gets_no_answer b site
events_of() { docker_cli events --since 1h --until 0s --format '{{.Action}}' "${@/#/--filter=}" | xargs; } # FILTER...
check "these are events of the network" \
	within 10 output_is "connect connect disconnect" events_of network=net event=connect event=disconnect
check "the process is still the same" output_is "$pid" field web .State.Pid
race_connect_and_rm() { # NETWORK DELAY: prints both status codes, and the container's networks
	local connect_status
	docker_cli network create "$1" >/dev/null
	{ sleep 0.02; http_status "/networks/$1" -X DELETE >rm_status; } &
	sleep "$2"
	connect_status=$(http_status "/networks/$1/connect" -H 'Content-Type: application/json' -d '{"Container": "web"}')
	wait $!
	echo "$connect_status $(<rm_status) $(field web 'range $name, $_ := .NetworkSettings.Networks}}{{$name}},{{end')"
	docker_cli network disconnect "$1" web &>/dev/null
}
for delay in 0 0.015 0.02 0.025 0.06; do
	check "of 'connect' and 'network rm' at the same time, exactly one succeeds" \
		output_matches "^(200 403 bridge,race$delay,|404 204 bridge,)\$" race_connect_and_rm "race$delay" $delay
done
check "the container joins another network" docker_cli network connect "$(docker_cli network create brief)" web
check "'network disconnect' succeeds again" docker_cli network disconnect brief web
check "and 'network rm' right after it" docker_cli network rm brief
check "a network without enable_icc is created" \
	docker_cli network create -o com.docker.network.bridge.enable_icc=false apart
serve c --network apart >/dev/null && serve d --network apart >/dev/null
check "a container on it reaches itself" within 10 output_is hello fetch c c
check "but not its neighbor" gets_no_answer d "$(field c .NetworkSettings.Networks.apart.IPAddress)"
long=$(printf 'n%.0s' {1..100})
check "a network with a long name is created" docker_cli network create "$long"
check "a container on it publishes a port" serve e --network "$long" -p 8097:80
for gateway in $(docker_cli network inspect -f '{{(index .IPAM.Config 0).Gateway}}' "$long" bridge); do
	check "the gateway $gateway leads to the host" within 10 output_is hello fetch e "$gateway:8097"
done
check "a container shares its network" output_is hello docker_cli run --network container:e --name f busybox wget -qO- localhost
check "the container is removed" docker_cli rm -f e
check "the other one can't start without it" fails_with "joining network namespace of container: No such container" docker_cli start f
check "and can be removed" docker_cli rm f
check "a network is not found in another scope" output_is 404 http_status "/networks/$long?scope=swarm"
check "the start and the exit are events of the network" \
	within 10 output_is "connect disconnect" events_of "network=$long" event=connect event=disconnect
check "a volume gets a file" docker_cli run --rm -v seen:/v busybox touch /v/file
if [ ! -e /var/lib/docker/volumes ]; then
	check "Docker's directory of volumes stands for ours" \
		output_is file docker_cli run --rm -v /var/lib/docker/volumes:/all busybox ls /all/seen/_data
fi
check "an image is tagged" docker_cli tag busybox other:1
check "the tag is removed" docker_cli rmi other:1
check "images have events" within 10 output_is "pull tag untag" events_of type=image
check "a container restarts" docker_cli restart -t 0 d
check "that is an event" within 10 output_matches "start restart$" events_of container=d

echo "== pause and update"
check "'pause' succeeds" docker_cli pause web
check "the container is paused" output_is paused field web .State.Status
check "it does not answer" gets_no_answer b "$(field web .NetworkSettings.IPAddress)"
check "'unpause' succeeds" docker_cli unpause web
check "it answers again" output_is hello fetch b "$(field web .NetworkSettings.IPAddress)"
check "'update' succeeds" docker_cli update --memory 64m --memory-swap 64m --restart unless-stopped web
check "'inspect' shows the change" \
	output_is "67108864 unless-stopped $pid" field web '.HostConfig.Memory}} {{.HostConfig.RestartPolicy.Name}} {{.State.Pid'
check "the kernel has the new limit" output_is 67108864 \
	docker_cli exec web sh -c 'cd /sys/fs/cgroup; cat memory.max 2>/dev/null || cat memory/memory.limit_in_bytes'

echo "== files"
check "a container writes and exits" docker_cli run --name job busybox sh -c 'echo result >/out; rm /bin/yes'
check "'diff' lists the changes" output_matches 'A /out' docker_cli diff job
check "and the deletion" output_matches 'D /bin/yes' docker_cli diff job
check "'cp' works after the exit" docker_cli cp job:/out copied
check "with the content" output_is result cat copied
check "'export' has the file" output_is out exported_name job out
check "'commit' succeeds" docker_cli commit job made:1
check "the image has the changes" output_is result docker_cli run --rm made:1 sh -c 'test ! -e /bin/yes && cat /out'
commit_at_exit() {
	docker_cli create --name brief busybox touch /x && api /containers/brief/start -X POST &&
		output_is 201 http_status '/commit?container=brief' -X POST && docker_cli rm -f brief
}
check "'commit' succeeds while the process exits" commit_at_exit
check "a container without a program is created" docker_cli create --name later busybox /prog
check "its start fails" fails_with "prog" docker_cli start later
printf '#!/bin/sh\necho ran\n' >prog && chmod +x prog
check "the program is copied in" docker_cli cp prog later:/prog
check "now it starts" output_is ran docker_cli start -a later
echo old >bound && docker_cli create --name bind -v "$work_dir/bound:/f" busybox cat /f >/dev/null
echo new >bound.tmp && mv bound.tmp bound
check "a bind mount is made at the start" output_is new docker_cli start -a bind
check "'inspect' returns Binds as written" output_is "[$work_dir/bound:/f]" field bind .HostConfig.Binds
check "--volumes-from shares the mounts" output_is new docker_cli run --rm --volumes-from bind busybox cat /f

echo "== ports and options"
check "a container publishes a port" serve p1 -p 8099:80
check "it stops" docker_cli stop p1
check "another container takes the port" serve p2 -p 8099:80
check "and answers on it" within 10 output_is hello outside_cluster curl -s -m 20 192.168.77.1:8099
check "the first one can't start meanwhile" fails_with 8099 docker_cli start p1
check "the second one is removed" docker_cli rm -f p2
check "the first one starts again" docker_cli start p1
check "and answers" within 10 output_is hello outside_cluster curl -s -m 20 192.168.77.1:8099
check "the 'publish' filter finds it" output_is p1 docker_cli ps -f publish=8099 --format '{{.Names}}'
check "variables are no templates" output_is '{{.Name}}' docker_cli run --rm -e 'F={{.Name}}' busybox sh -c 'echo $F'
check "an option without effect gets a warning" \
	output_matches 'WARNING.*MacAddress' docker_cli create --mac-address 02:00:00:00:00:01 busybox
check "an unhealthy container starts" serve sick --health-cmd 'echo bad; exit 1' --health-interval 1s
check "the health log says why" within 20 output_matches '"ExitCode":1,"Output":"bad' field sick 'json .State.Health.Log'
docker_cli rm -f sick >/dev/null

check "a network that binds to loopback is created" docker_cli network create --subnet 172.30.0.0/24 \
	--ip-range 172.30.0.128/25 -o com.docker.network.bridge.host_binding_ipv4=127.0.0.1 private
check "a container on it publishes a port" serve p3 --network private -p 8098:80
check "its address is in the range" output_matches '^172.30.0.1(2[89]|3)' field p3 .NetworkSettings.Networks.private.IPAddress
check "the port answers on loopback" within 10 output_is hello on_node n1 curl -s -m 20 127.0.0.1:8098
check "but not outside" exits_with 7 outside_cluster curl -s -m 20 192.168.77.1:8098
echo '{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO"}]}' >profile
check "a seccomp file is applied" \
	fails_with 'mkdir.*not permitted' docker_cli run --rm --security-opt seccomp=profile busybox mkdir /x
check "'network inspect ingress' has the subnet" \
	output_matches '"Subnet":"[0-9]' docker_cli network inspect -f '{{json .IPAM.Config}}' ingress
check "a container writes 5 MB" docker_cli run --name big -l keep busybox dd if=/dev/urandom of=/f bs=1000 count=5000
check "'ps -s' shows them" output_matches '^5(\.0[0-9]*)?MB' docker_cli ps -as -f name=big --format '{{.Size}}'
check "'prune' takes the filter 'label!'" docker_cli container prune -f --filter 'label!=keep'
check "and keeps only that stopped container" output_is big docker_cli ps -a -f status=exited --format '{{.Names}}'
check "a container with a terminal starts" docker_cli run -dit --name shell busybox sh
check "the detach keys end an attachment" python3 -c '
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.settimeout(30)
s.connect(sys.argv[1])
s.sendall(b"POST /containers/shell/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: a\r\n"
          b"Connection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
assert b" 101 " in s.recv(999)
s.sendall(b"\x10\x11")
while s.recv(999):
    pass' "${DOCKER_HOST#unix://}"
check "and leave the container running" output_is running field shell .State.Status

echo "== syslog"
on_node n1 timeout 600 python3 -uc '
import socket
s = socket.socket(type=socket.SOCK_DGRAM)
s.bind(("127.0.0.1", 5514))
print("ready")
print(s.recv(9999).decode())' >syslog.out &
background_pids+=($!)
check "a receiver listens" within 10 grep -q ready syslog.out
check "a container logs to it" docker_cli run --name logger --log-driver syslog \
	--log-opt syslog-address=udp://127.0.0.1:5514 --log-opt tag=mine busybox echo a line
check "the line arrives" within 10 output_matches '<30>.* mine.*a line' cat syslog.out
check "'logs' still works" output_is "a line" docker_cli logs logger
check "a receiver that is away blocks nothing" output_is 300000 bash -c "$docker_path run --rm --log-driver syslog \
	--log-opt syslog-address=tcp://127.0.0.1:5515 busybox seq 300000 | tail -n 1"

echo "== journald"
# The node gets directories of its own, so that the host's journal sees nothing.
mkdir -p /run/systemd /run/log
on_node n1 sh -c 'mount -t tmpfs tmpfs /run/systemd && mount -t tmpfs tmpfs /run/log' || exit 1
check "without a journal, a container runs" serve mute --log-driver journald
check "and 'inspect' says what is missing" output_matches 'not applied: .*no journal' field mute .State.Error
check "as does the agent's log" grep -q 'not applied: .*no journal' "$run_dir/n1/agent.log"
if [ -x /lib/systemd/systemd-journald ]; then
	on_node n1 timeout 600 /lib/systemd/systemd-journald &>journald.log &
	background_pids+=($!)
	journal() { on_node n1 journalctl -q -D /run/log/journal -o cat "$@"; }
	check "the journal listens" within 10 on_node n1 test -S /run/systemd/journal/socket
	check "a container logs to it" docker_cli run --name scribe --log-driver journald --log-opt tag=mine \
		busybox sh -c 'echo PRIORITY=0; echo trouble >&2'
	check "stdout has the priority info, and stays text" \
		within 10 output_is PRIORITY=0 journal CONTAINER_NAME=scribe PRIORITY=6
	check "stderr has the priority err" within 10 output_is trouble journal -t mine PRIORITY=3
	check "'logs' still works" output_matches trouble docker_cli logs scribe
else
	echo "skipped: systemd is not installed"
fi

echo "== a killed agent"
check "a container is renamed" docker_cli rename web kept
check "and connected" docker_cli network connect net kept
"$lab_script" kill n1 agent
check "the agent starts again" "$lab_script" start n1
check "the container is as it was" within 60 output_is "$pid 67108864" field kept '.State.Pid}} {{.HostConfig.Memory'
check "on its network too" within 30 output_is hello fetch b kept
check "'swarm leave' names the containers that it would remove" fails_with kept docker_cli swarm leave
check_swarm_dockerd_never_crashed
finish_test
