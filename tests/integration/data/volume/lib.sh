# Helpers for the tests that move, mirror and back up volumes. Source it after ../../lib.sh.
# The service "db" numbers its writes. Each goes to the volume "data", then to the directory ./more,
# and is then acknowledged in a file outside the nodes.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by ../../lib.sh

acks=$work_dir/acks
mkdir -p "$acks" "$work_dir/shop"
cd "$work_dir/shop" || exit
cat >"$acks/writer" <<'SCRIPT'
n=$(tail -n 1 /data/log 2>/dev/null || echo 0)
echo "start $n $(tail -n 1 /more/log 2>/dev/null || echo 0)" >>/acks/log
# A standby may be made at any instant, so /more/log must never be empty or half written.
[ ! -e /data/log ] || { cp /data/log /more/new && mv /more/new /more/log; }
trap 'while [ -e /acks/linger ]; do sleep 0.1; done; echo "$n" >/data/last; exit' TERM
while :; do
	n=$((n + 1))
	echo $n >>/data/log && echo $n >>/more/log && echo "ack $n" >>/acks/log
	sleep 0.05
done
SCRIPT

write_project() { # [VOLUME-SETTINGS]
	cat >compose.yml <<YML
services:
  db:
    image: busybox
    command: sh /acks/writer
    restart: always
    stop_grace_period: 60s
    volumes: [data:/data, ./more:/more, {type: bind, source: $acks, target: /acks, x-shared: true}]
volumes:
  data: {${1:-}}
YML
}

state_of() { echo "/var/lib/swarm-lab/$LAB/$1"; }
# ask ARGS...: runs swarmctl on a node whose manager answers.
ask() {
	local node
	for node in n1 n2 n3; do
		[ "$node" != "${dead_node:-}" ] || continue
		ctl "$node" "$@"
		return
	done
}
db_node() { ask service ps shop_db --filter desired-state=running --format '{{.Node}}' | head -n 1; }
another_node() { local n; for n in n1 n2 n3; do [[ " $* " = *" $n "* ]] || { echo $n; return; }; done; }
in_db() { ask exec shop_db sh -c "$1"; }
volume_column() { ask volume ls --format "{{.Name}} {{.$1}}" 2>/dev/null | sed -n "s/^${2:-shop_data} //p"; }

is_writing() {
	local before
	before=$(wc -l <"$acks/log")
	for _ in {1..20}; do # on a busy host, the writer may not get its turn at once
		sleep 0.2
		[ "$(wc -l <"$acks/log")" -gt "$before" ] && [[ $(tail -n 1 "$acks/log") = ack* ]] && return
	done
	false
}
is_writing_on() { output_is "$1" db_node && output_matches "^running" ask service ps shop_db --filter desired-state=running --format '{{.CurrentState}}' && is_writing; }
# Each start must find the last acknowledged write, and no two tasks may have written at once.
no_write_was_lost() {
	awk '$1 == "start" && ($2 < n || $2 > n + 1 || $3 < n) || $1 == "ack" && $2 != n + 1 { print "after " n ": " $0; bad = 1 }
		{ n = $2 } END { exit bad }' "$acks/log"
}
# The last start must have found both places as they were at one instant.
started_from_one_instant() { awk '$1 == "start" { a = $2; b = $3 } END { print a, b; exit !(a > 0 && (a == b || a == b + 1)) }' "$acks/log"; }
all_are_ready() { output_is "Ready Ready Ready" eval "ask node ls --format '{{.Status}}' | xargs"; }
