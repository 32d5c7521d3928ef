#!/bin/bash
# Compares `volume move` with rsync over ssh, for a PostgreSQL database of SCALE (default 28, about 500 MB) under load.
# The downtime is the longest gap between two commits that a client sees. Then a volume of ten times the size is moved,
# to measure memory.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-bvolumes}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
# shellcheck source=tests/apps/base.sh
. "$repo_dir/tests/apps/base.sh"
"$repo_dir/deploy/install-deps" clients peer && make_base_image || exit

start_lab 3 1 --internet
ctl n1 image import "$base_image" debian:12 >/dev/null
timeout 900 "$lab_script" ctl n1 build -q -t postgres:bench "$repo_dir/tests/apps/guestbook/db" >/dev/null || exit
ctl n1 network create -d overlay --attachable net >/dev/null
printf secret | ctl n1 secret create db_password - >/dev/null
ssh-keygen -q -t ed25519 -N '' -f "$work_dir/key"
mkdir -p /run/sshd
on_node n3 timeout 3600 /usr/sbin/sshd -D -f /dev/null -h "$work_dir/key" -o StrictModes=no -o PidFile="$work_dir/sshd.pid" \
	-o "AuthorizedKeysFile=$work_dir/key.pub" &
trap 'kill "$(<"$work_dir/sshd.pid")"; clean_up' EXIT

data_of() { echo "/var/lib/swarm-lab/$LAB/$1/volumes/$2/_data"; } # NODE VOLUME
now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
ratio() { awk "BEGIN { printf \"%.2f\", $1 / $2 }"; }
rsync_to_n3() { # VOLUME VOLUME
	mkdir -p "$(data_of n3 "$2")"
	on_node n2 rsync -aHAXS --numeric-ids --delete --fsync "$(data_of n2 "$1")/" "192.168.77.3:$(data_of n3 "$2")/" \
		-e "ssh -F none -i $work_dir/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR"
}
# The service returns on another volume, which Swarm would take for a mistake without --yes.
create_database() { # VOLUME [OPTION...]
	ctl n1 service create -q --yes --name db --network net --secret db_password --mount "src=$1,dst=/var/lib/postgresql/data" \
		--health-cmd pg_isready --health-start-period 60s --health-start-interval 50ms "${@:2}" postgres:bench >/dev/null || exit
}
start_load() {
	ctl n1 service create -q --name load --network net --constraint node.hostname==n1 -e PGPASSWORD=secret -e PGCONNECT_TIMEOUT=2 \
		--stop-signal KILL --entrypoint sh postgres:bench -c 'cd /tmp; while :; do pgbench -h db -n -R 200 -T 3600 -l postgres; sleep 0.02; done' >/dev/null
	sleep 10 # the load spreads its changes over the files
}
longest_gap_ms() {
	sleep 3 # the client reconnects
	ctl n1 service scale db=0 >/dev/null # pgbench writes its log when it ends
	ctl n1 exec load sh -c 'sleep 1; cat /tmp/pgbench_log*' | awk '$3 != "skipped" { printf "%.0f\n", $5 * 1000 + $6 / 1000 }' | sort -n |
		awk 'NR > 1 && $1 - last > gap { gap = $1 - last } { last = $1 } END { print gap }'
	ctl n1 service rm load db >/dev/null
}
only_on() { local n; for n in n1 n2 n3; do ctl n1 node update --availability "$([ $n = "$1" ] && echo active || echo pause)" $n; done >/dev/null; }
everywhere() { local n; for n in n1 n2 n3; do ctl n1 node update --availability active $n; done >/dev/null; }
# Prints how long the command's copying lasts: until the managers have the tasks stopped.
time_first_copy() {
	local start
	start=$(now_ms)
	"$@" 2>&1 | while read -r line; do [[ $line != *stopping* ]] || echo $(($(now_ms) - start)); done | head -n 1
}

only_on n2
create_database first
everywhere
ctl n1 exec db pgbench -qi -s "${SCALE:-28}" postgres 2>/dev/null
ctl n1 exec db psql -qc 'ALTER SYSTEM SET min_wal_size = 32' -c 'ALTER SYSTEM SET max_wal_size = 64' -c 'SELECT pg_reload_conf()' -c CHECKPOINT -c CHECKPOINT >/dev/null
ctl n1 run --rm --constraint node.hostname==n3 --entrypoint true postgres:bench >/dev/null 2>&1 # both ways find the image there
echo "the database takes $(du -sm "$(data_of n2 first)" | cut -f1) MiB"

start_load
sync
ctl n1 service rm db >/dev/null
began=$(now_ms)
rsync_to_n3 first second
rsync_ms=$(($(now_ms) - began))
create_database second --constraint node.hostname==n3
rsync_gap_ms=$(longest_gap_ms)

create_database first
start_load
sync
copy_ms=$(time_first_copy ctl n1 volume move first n3)
within 60 has_running_tasks n1 db 1
gap_ms=$(longest_gap_ms)
printf '%-44s %6d ms\n' "downtime: stop, rsync over ssh, start" "$rsync_gap_ms"
printf '%-44s %6d ms  %s of that   <= 0.33\n' "downtime: volume move" "$gap_ms" "$(ratio "$gap_ms" "$rsync_gap_ms")"
printf '%-44s %6d ms\n' "first copy: rsync over ssh, stopped" "$rsync_ms"
printf '%-44s %6d ms  %s of that   <= 1\n' "first copy: all live rounds, under load" "$copy_ms" "$(ratio "$copy_ms" "$rsync_ms")"

only_on n2
ctl n1 service create -q --name large --mount src=large,dst=/data --stop-signal KILL busybox sleep 9999 >/dev/null
everywhere
for i in $(seq 10); do cp -a "$(data_of n3 first)" "$(data_of n2 large)/$i"; done
ctl n1 volume move -q large n3 &
move_pid=$!
peak_kib=0
while kill -0 $move_pid 2>/dev/null; do
	agents=$(<"$run_dir/n2/agent.pid"),$(<"$run_dir/n3/agent.pid")
	kib=$(ps -o rss= -o comm= -p "$agents" --ppid "$agents" | awk '$2 ~ /agentd|mirror/ { sum += $1 } END { print sum }')
	peak_kib=$((kib > peak_kib ? kib : peak_kib))
	sleep 0.2
done
echo "peak RSS for $(du -sm "$(data_of n3 large)" | cut -f1) MiB, of both agents and their swarm-mirror: $((peak_kib / 1024)) MiB   <= 100"
kill "$(<"$work_dir/sshd.pid")"
trap clean_up EXIT
finish_test
