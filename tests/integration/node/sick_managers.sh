#!/bin/bash
# Test: functional, 70 s
# Test sick_manager_alone: slow, 80 s: alone
# Tests managers that are alive but store nothing: one of three, or the only one. n1 has a file system of its own.
set -uo pipefail
mode=${1:-three}
LAB=${LAB:-sm$mode}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

dir_of() { echo "/var/lib/swarm-lab/$LAB/$1/manager"; }
status() { despite_alerts ctl "$1" status; }
headline() { status "$1" | sed -n 1p; }
change() { echo x | ctl "$1" config create "c$RANDOM$RANDOM" -; }
health() { on_node "$1" curl -s -w '%{http_code}' http://127.0.0.1:9323/healthz | xargs; }
last_attachment() { grep '"event":"attached"' "$run_dir/$1/agent.log" | tail -n 1; }
count_posts() { grep -c "$1" "$work_dir/pager"; }
damage_log() { truncate -s 50 "$(dir_of "$1")/raft/raft.db" && rm -f "$(dir_of "$1")/raft/raft.db-wal"; }
count_working() { ctl n1 node ls --format '{{.ManagerStatus}}' | grep -cE '^(Leader|Reachable)'; }
is_rebuilt() { output_differs "$2" cat "$(dir_of "$1")/raft-id" && output_is 3 count_working; } # NODE OLD-ID

disk=/var/lib/swarm-lab/$LAB/n1
mkdir -p "$disk"
truncate -s 1G "$work_dir/disk" && mkfs.ext4 -q "$work_dir/disk" &&
	mount -o loop,errors=remount-ro "$work_dir/disk" "$disk" || exit
trap 'mountpoint -q "$disk" && fsfreeze -u "$disk" 2>/dev/null; clean_up' EXIT
if [ "$mode" = alone ]; then start_lab 1 1; else start_lab 3 3; fi
touch "$work_dir"/{pager,ping}
nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/webhook.py" 8000 "$work_dir" 2>/dev/null &
background_pids+=($!)
check "a webhook with a template and a ping are added" ctl n1 update --webhook-ping http://192.168.77.254:8000/ping \
	--webhook-add http://192.168.77.254:8000/pager --webhook-only alert --webhook-template '{"say": {{json .text}}}'
check "the ping arrives" within 20 grep -q ping "$work_dir/ping"

test_three() {
	local id
	echo "== the leader's disk hangs"
	fsfreeze -f "$disk"
	check "another manager leads" within 25 output_matches '^n[23]$' current_leader n2
	for node in n1 n2 n3; do
		check "$node names the cause" within 20 output_matches '^n1 cannot store changes \(its disk hangs\)$' status $node
	done
	check "n1 is not called reachable" output_is unreachable manager_state n1
	check "its health check fails" output_matches 'its disk hangs\) 503' health n1
	check "a change is made through it" ctl n1 service create -d --name late --constraint node.hostname==n2 \
		--stop-grace-period 100ms busybox sh -c 'echo hello; sleep 1000'
	check "its clients find the new task" within 30 output_matches hello ctl n1 service logs late
	check "its agent uses another manager" within 10 output_matches '"192.168.77.[23]:' last_attachment n1
	check "the webhook hears of it" within 20 grep -q '^{"say": .*alert begin n1 cannot store' "$work_dir/pager"
	fsfreeze -u "$disk"
	check "n1 recovers" within 20 output_is 3 count_working

	echo "== a follower goes back in time"
	id=$(cat "$disk/manager/raft-id")
	"$lab_script" kill n1 all
	cp -a "$disk/manager/raft" "$work_dir/raft"
	"$lab_script" start n1
	check "a later change is made" within 20 ctl n1 service rm late
	check "n1 has it" within 20 output_matches 'Nothing is running' status n1
	check "and works" within 20 output_is 3 count_working
	"$lab_script" kill n1 all
	rm -r "$disk/manager/raft" && cp -a "$work_dir/raft" "$disk/manager/raft"
	"$lab_script" start n1
	check "it is rebuilt" within 30 is_rebuilt n1 "$id"
	check "that is listed" within 20 output_matches 'n1 gets .* its disk has gone back in time' status n1

	echo "== its log is damaged"
	id=$(cat "$disk/manager/raft-id")
	"$lab_script" kill n1 all
	damage_log n1
	"$lab_script" start n1
	check "it is rebuilt" within 30 is_rebuilt n1 "$id"
	check "its old files are kept" output_is 50 stat -c %s "$disk/manager/raft.lost/raft.db"
}

test_alone() {
	echo "== the process is stopped"
	kill -STOP "$(cat "$run_dir/n1/run/manager.pid")"
	check "status names the cause" output_matches 'does not work: its process was stopped' not ctl n1 status
	check "the restart is posted" within 45 grep -q 'n1 has had an outage of its manager.*was restarted' "$work_dir/pager"

	echo "== the disk hangs"
	fsfreeze -f "$disk"
	check "a change that was under way is answered" output_matches 'may still take effect: n1 cannot' not change n1
	check "status begins with the cause" \
		output_is 'n1 cannot store changes (its disk hangs), so what follows is out of date.' headline n1
	check "a later change is refused" output_matches 'was not made: n1 cannot store changes' not change n1
	fsfreeze -u "$disk"
	check "the end is posted" within 20 output_is 1 count_posts 'alert end Nothing can be changed'
	check "the beginning was posted once" output_is 1 count_posts 'alert begin Nothing can be changed.*its disk hangs'

	echo "== the log is damaged"
	"$lab_script" kill n1 all
	cp -a "$disk/manager/raft" "$work_dir/raft"
	damage_log n1
	"$lab_script" start n1
	check "status names the cause" within 20 output_matches 'its Raft log is damaged.*restore a backup' not ctl n1 status
	check "the files stay" output_is 50 stat -c %s "$disk/manager/raft/raft.db"
	"$lab_script" kill n1 all
	rm -r "$disk/manager/raft" && cp -a "$work_dir/raft" "$disk/manager/raft"
	"$lab_script" start n1
	check "the right files bring it back" within 20 change n1

	echo "== the disk becomes read-only"
	echo test >"/sys/fs/ext4/$(basename "$(findmnt -no SOURCE "$disk")")/trigger_fs_error"
	check "the webhook hears of it" within 45 output_is 1 count_posts 'n1 cannot store changes (its disk is read-only)'
	"$lab_script" kill n1 manager
	check "status says why no manager starts" within 30 output_matches 'does not work: .*Read-only' not ctl n1 status
}

if [ "$mode" = alone ]; then test_alone; else test_three; fi
finish_test
