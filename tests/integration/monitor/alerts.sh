#!/bin/bash
# Test: functional, 140 s
# A table of faults that users cause. For each, the cause must be on the screen of `up` or `status`, and a webhook must
# get the alert, and its end after the repair. The faults overlap, as they would on a bad day.
# unit/test_alerts.c has more faults of services, and checks in virtual time how soon their alerts come.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-alerts}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export SWARM_AGENT_OPTIONS="--cdi-dir /srv/cdi"

# NAME | keys of the service "app" with the fault | the cause | the alert's title after "NAME_app"
# The repair is a release that works.
service_faults='
start     | command: [sh, -c, "echo FATAL: no database; exit 3"]     | FATAL: no database               | keeps failing
published | command: httpd -f -p 3000, ports: [8100:8000]            | on port 8000; the task listens on port 3000 | does not answer
job       | command: [sh, -c, "echo table is locked; exit 1"], restart: "no", x-cron: {cron: "*/5 * * * * *"} | table is locked | failed in its last run
'
# NAME | the cause | the alert's title. The functions break_NAME and repair_NAME do the rest.
other_faults='
filling     | has 0.0[0-9] of 0.1 GB free, and volume photos | n4 is running out of disk space
full        | the disk on node n5 is full                    | n5 cannot run tasks
node        | no heartbeat                                   | n3 is down
devices     | gpu.yaml                                       | n2 does not offer some of its devices
taken       | 8080                                           | taken_app does not get a published port everywhere
backup      | repository                                     | backup_data has had no backup
certificate | shop.example.org has no address                | certificate_app needs a certificate
firewall    | connect to the proxy on n2 .port 80: no answer  | n. cannot reach another node.s proxy
closed      | closed_app .port 80: refused.. The program runs | n. cannot pass requests on to tasks
webhook     | status 503                                     | Webhook 2 does not accept posts
'

receiver=http://192.168.77.254:8000
state_dir=/var/lib/swarm-lab/$LAB
on_n1='deploy: {placement: {constraints: [node.hostname == n1]}}'
good='command: sleep 1000'
deploy() { # NAME KEYS [TOP-LEVEL-KEYS]: the defaults are merged in, so that KEYS can replace them
	mkdir -p "$1"
	printf 'services:\n  app: {<<: {image: busybox, init: true, restart: always, %s}, %s}\n%s\n' "$on_n1" "$2" "${3-}" >"$1/compose.yml"
	(cd "$1" && laptop up -d)
}
# The node may get room back, from the removed container or by cleaning up. So the volume grows until the alert begins.
fill() { # NODE FREE-KIB FAULT
	local excess_kib
	laptop run --rm --constraint "node.hostname==$1" --mount "src=photos-$1,dst=/photos" busybox true || return
	until [ -e "$3.has_begun" ]; do
		[ -d "$state_dir/$1" ] || return
		excess_kib=$(($(df -k --output=avail "$state_dir/$1" | tail -n 1) - $2))
		((excess_kib <= 0)) || head -c "${excess_kib}K" /dev/zero >>"$state_dir/$1/volumes/photos-$1/_data/all"
		sleep 1
	done
}
break_filling() { fill n4 9000 filling; }
repair_filling() { rm "$state_dir/n4/volumes/photos-n4/_data/all"; }
break_full() { fill n5 1000 full; }
repair_full() { rm "$state_dir/n5/volumes/photos-n5/_data/all"; }
break_node() { "$lab_script" kill n3 all; }
repair_node() { within 60 test -e metrics.seen && "$lab_script" reboot n3; }
break_devices() { on_node n2 sh -c 'umask 022; mkdir /srv/cdi; echo "kind: [" >/srv/cdi/gpu.yaml'; }
repair_devices() { on_node n2 rm /srv/cdi/gpu.yaml; }
break_taken() {
	on_node n2 busybox httpd -p 8080 -h /srv
	deploy taken "command: httpd -f, ports: [8080:80]"
}
repair_taken() { deploy taken "command: httpd -f, ports: [8081:80]"; }
break_backup() {
	mv repository unmounted
	deploy backup "$good, volumes: [data:/data]" 'volumes: {data: {x-backup: {to: offsite, cron: "*/5 * * * * *"}}}'
}
repair_backup() { mv unmounted repository; } # a run by hand could be overtaken by the schedule
break_certificate() { deploy certificate 'command: httpd -f, x-http: "shop.example.org:80"'; }
repair_certificate() { deploy certificate 'command: httpd -f, x-http: "shop.test:80"'; }
break_firewall() {
	on_node n2 nft 'add table inet t; add chain inet t c { type filter hook prerouting priority -300; }
		add rule inet t c iifname != lo tcp dport { 80, 443 } drop'
}
repair_firewall() { on_node n2 nft delete table inet t; }
break_closed() {
	deploy closed 'command: [sh, -c, "httpd -f; sleep 1000"], x-http: closed.test:80' &&
		within 30 output_matches 'port 80: answers on' ctl n1 explain closed_app && ctl n1 exec closed_app killall httpd
}
repair_closed() { deploy closed 'command: httpd -f, x-http: closed.test:80'; }
break_webhook() { ctl n1 update --webhook-add "$receiver/chat" --webhook-only alert; }
repair_webhook() { touch chat && ctl n1 update --webhook-test; }

posts() { jq -r '.events[] | "\(.kind).\(.action) \(.name) [\(.object)]"' pager; }
has_post() { grep -E "$1" posts.txt; }
screen_has() { cat "$1.up" status.txt | grep -iE -m 1 -- "$2"; } # NAME CAUSE
watch_cluster() { # one loop asks on behalf of all faults
	until [ -e enough ]; do
		ctl n1 status >status.new 2>&1
		mv status.new status.txt
		posts >posts.new && mv posts.new posts.txt
		sleep 3
	done
}
alert_has_ended() { grep -F "[$1]" posts.txt | tail -n 1 | grep '^alert.end '; } # ID

try_fault() { # NAME CAUSE TITLE BREAK REPAIR: prints what it sees, and stops at the first thing that is missing
	local name=$1 start_s=$SECONDS id
	$4 >"$name.up" 2>&1 &
	within 60 has_post "^alert.(begin|change) $3" || { echo "no alert; the screen had:"; cat "$name.up"; return 1; }
	echo $((SECONDS - start_s)) >"$name.has_begun"
	id=$(has_post "^alert.(begin|change) $3" | sed -n '1s/.*\[\(.*\)\]/\1/p')
	wait
	within 20 screen_has "$name" "$2" || { echo "no /$2/ in:"; grep -A 4 -E "^$3" status.txt; cat "$name.up"; return 1; }
	$5 || { echo "the repair failed"; return 1; }
	within 60 alert_has_ended "$id" || { echo "the alert did not end:"; grep -A 4 -E "^$3" status.txt; return 1; }
	[ "$name" != backup ] || (cd backup && laptop down -v) # each further backup would cost a key derivation
}
try_service_fault() { # NAME KEYS CAUSE TITLE
	local name=$1 keys=$2
	break_service() { deploy "$name" "$keys"; }
	repair_service() {
		[ "$name" != job ] || (cd job && laptop down) # a service can't change its mode
		deploy "$name" "$good, environment: {FIXED: 1}"
	}
	try_fault "$name" "$3" "${name}_app $4" break_service repair_service
}
read_table() { sed -E '/^$/d; s/ +\| +/\t/g' <<<"$1"; }

for node in n4 n5; do
	mkdir -p "$state_dir/$node"
	mount -t tmpfs -o size=120m,mode=711 state "$state_dir/$node"
done
start_lab 5 1
cd "$work_dir" || exit
touch pager posts.txt status.txt
nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/webhook.py" 8000 "$work_dir" 2>/dev/null &
background_pids+=($!)

echo "== test posts"
check "need a webhook" output_matches "has no webhook: use --webhook-add" not laptop update --webhook-test
check "a refusal is shown" within 20 output_matches "^Webhook 1 \(192.168.77.254:8000\): the server answered with status 503" \
	not laptop update --webhook-add $receiver/missing --webhook-test
check "so is success" output_matches "^Webhook 1 \(192.168.77.254:8000\): accepted the test post" \
	laptop update --webhook-rm $receiver/missing --webhook-add $receiver/pager --webhook-only alert --webhook-test
check "which the receiver confirms" output_is "webhook.test  []" posts

echo "== a healthy cluster under deploys"
for version in 1 2; do
	check "release $version is deployed" eval "deploy well 'command: [sh, -c, \"sleep 1; exec httpd -f\"], x-http: well.test:80,
		ports: [9000:80], labels: [v=$version], deploy: {replicas: $((version + 1)), placement: {constraints: [node.hostname != n4, node.hostname != n5]}}'"
done
check "a node is drained" laptop node update --availability drain n2
check "and comes back" laptop node update --availability active n2
check "an agent restarts" eval '"$lab_script" kill n4 agent && "$lab_script" start n4'
# A node is down after 12 s, and its alert would follow 5 s later.
check "no alert is posted" throughout 18 output_is "$(head -n 1 pager)" cat pager
check "the authority is an address in the lab" laptop update --http-authority https://192.168.77.254:14000/dir
# restic's key derivation is slow by design, and would miss its deadline among all the faults.
echo "a password for the backups" >password
check "there is a backup target" laptop backup-target create offsite "$work_dir/repository" --password-file password

echo "== the faults"
declare -A pids
watch_cluster &
background_pids+=($!)
while IFS=$'\t' read -r name keys cause title; do
	try_service_fault "$name" "$keys" "$cause" "$title" >"$name.log" 2>&1 </dev/null &
	pids[$name]=$!
done < <(read_table "$service_faults")
while IFS=$'\t' read -r name cause title; do
	try_fault "$name" "$cause" "$title" "break_$name" "repair_$name" >"$name.log" 2>&1 </dev/null &
	pids[$name]=$!
done < <(read_table "$other_faults")
background_pids+=("${pids[@]}")
check "the metrics have the alerts" within 60 output_matches '^swarm_alert\{id="[a-z0-9]+",kind="node",title="n3 is down",code="node-down"\} 1' \
	on_node n1 curl -s http://127.0.0.1:9323/metrics
touch metrics.seen
for name in "${!pids[@]}"; do
	wait "${pids[$name]}"
	status=$?
	check "$name: the cause is shown, and the alert begins ($(cat "$name.has_begun" 2>/dev/null) s) and ends" \
		eval "cat $name.log; [ $status = 0 ]"
done
touch enough
check "nothing needs attention in the end" within 60 laptop status
cd /
finish_test
