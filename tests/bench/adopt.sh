#!/bin/bash
# Compares a database's downtime during `swarmctl adopt` with that during `docker compose restart`, for each size in
# SIZES (MB; default "50 2000"). The downtime is the longest gap between two commits of a client that connects for each
# one, and is also read from the server's log.
# The figures are the medians of ROUNDS (default 5) rounds of restart, adopt and --back.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-badopt}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
# shellcheck source=tests/integration/adopt/lib.sh
. "$integration_dir/adopt/lib.sh"

sql() { compose n1 shop exec -T db psql -qAtc "$1"; }
data_mb() { du -s --block-size=1MB "$(docker_root n1)/volumes/shop_db" | cut -f 1; }
grow_to() { # MB
	local missing
	while missing=$(($1 - $(data_mb))) && [ "$missing" -gt 0 ]; do # a row takes a page of 8 kB
		sql "INSERT INTO ballast SELECT repeat('x', 8000) FROM generate_series(1, $((missing > 100 ? 100 : missing)) * 122)" || return
	done
	sql CHECKPOINT && sync
}
has_commits() { [ "$(wc -l <"$work_dir/commits")" -ge "$1" ]; } # COUNT
await_commits() { within 60 has_commits $(($(wc -l <"$work_dir/commits") + 20)); }
measure() { # NAME COMMAND...: appends the downtime during the command to the file NAME.client
	local first
	await_commits || return
	first=$(wc -l <"$work_dir/commits")
	"${@:2}" >"$work_dir/out" 2>&1 || { cat "$work_dir/out"; return 1; }
	await_commits || return
	tail -n "+$first" "$work_dir/commits" |
		awk 'NR > 1 && $1 - last > gap { gap = $1 - last } { last = $1 } END { print gap }' >>"$work_dir/$1.client"
}
median() { sort -n "$work_dir/$1" | awk '{ value[NR] = $1 } END { print value[int((NR + 1) / 2)] }'; }
# Appends the last three times from the server's shutdown request to its readiness, which leave out the network.
read_server_log() {
	awk '/received fast shutdown/ { since = $1 } /ready to accept/ { printf "%.0f\n", ($1 - since) * 1000 }' \
		"$(docker_root n1)/volumes/shop_db/_data/main/log/server" | tail -n 3 |
		for name in restart adopt back; do read -r ms && echo "$ms" >>"$work_dir/$name.server"; done
}
report() { # NAME TITLE
	local view
	for view in client server; do
		printf '  %-24s %s %5d ms  %.2f of the restart  (%s)\n' "$2" $view "$(median "$1.$view")" \
			"$(awk "BEGIN { print $(median "$1.$view") / $(median restart.$view) }")" "$(sort -n "$work_dir/$1.$view" | xargs)"
	done
}

start_lab 1 1
require "dockerd starts" start_docker n1
print_versions
require "Docker gets an image of PostgreSQL" import_postgres n1
mkdir "$(project_dir n1 shop)"
cat >"$(project_dir n1 shop)/compose.yml" <<'YML'
services:
  db: {image: "postgres:lab", restart: always, stop_signal: SIGINT, ports: ["5432:5432"], volumes: ["db:/var/lib/postgresql/data"]}
volumes:
  db:
YML
require "Compose starts the database" compose n1 shop up -d
require "the database answers" within 60 sql 'CREATE UNLOGGED TABLE ballast (text text); ALTER TABLE ballast ALTER text SET STORAGE PLAIN'
for setting in "logging_collector = on" "log_filename = 'server'" "log_line_prefix = '%n '"; do sql "ALTER SYSTEM SET $setting"; done
require "the database restarts with a log file" compose n1 shop restart

# The client speaks PostgreSQL's protocol itself, because libpq can't give up on a connection in less than 2 seconds.
cat >"$work_dir/client.py" <<'PY'
import socket, struct, time
def sized(body): return struct.pack("!I", len(body) + 4) + body
request = sized(b"\0\3\0\0user\0postgres\0\0") + b"Q" + sized(b"INSERT INTO orders VALUES (1)\0") + b"X" + sized(b"")
while True:
    try:
        with socket.create_connection(("192.168.77.1", 5432), timeout=0.02) as s:
            s.settimeout(0.2)
            s.sendall(request)
            if b"INSERT 0 1\0Z" in s.makefile("rb").read():
                print(int(time.monotonic() * 1000), flush=True)
    except OSError:
        pass
    time.sleep(0.01)
PY
: >"$work_dir/commits"
nsenter --net="/run/netns/swl-$LAB" python3 "$work_dir/client.py" >>"$work_dir/commits" &
background_pids+=($!)

for size in ${SIZES:-50 2000}; do
	require "the database grows to $size MB" grow_to "$size"
	rm -f "$work_dir"/{restart,adopt,back}.*
	for _ in $(seq "${ROUNDS:-5}"); do
		measure restart compose n1 shop restart && measure adopt ctl n1 adopt shop &&
			measure back ctl n1 adopt --back shop && read_server_log || exit 1
	done
	echo "downtime with $(data_mb) MB; the target for adopt is at most 2:"
	report restart "docker compose restart"
	report adopt "swarmctl adopt"
	report back "swarmctl adopt --back"
done
stop_docker
finish_test
