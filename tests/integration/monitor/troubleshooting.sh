#!/bin/bash
# Test: functional, 60 s
# A service leaks memory until it is killed, and is then deployed ten more times. The commands of troubleshooting.md,
# run with a read-only context, must find the rise, the kill and the last line.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-trouble}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export SWARM_AGENT_ENV=SWARM_HISTORY_INTERVAL=1

commands_of() { sed -nE 's/ +# .*//; s/^    swarmctl //p' "$repo_dir/docs/operate/$1.md"; } # PAGE
viewer() { ctl n1 --context "$work_dir/viewer.ctx" "$@"; }
# as_documented START: runs the page's command that begins so. The test's night is as long as the test.
as_documented() {
	local line
	line=$(commands_of troubleshooting | grep -m 1 "^$1") || { echo "the page has no command \"$1\""; return 1; }
	line=${line/TIME/${exit_time-}}
	eval "viewer ${line/12h/$began}"
}
release() { V=$1 laptop up -d -q; }
samples() { viewer top --since "$began" --until "${dawn-0s}" --format json shop_web | jq -c '.Series.task_memory | map(values)'; }
has_sample_over() { samples | jq -e "max > $1e6"; } # MB

start_lab 2 1
began=$(date +%s)
ctl n1 operator create --read-only -o "$work_dir/viewer.ctx" viewer >/dev/null
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit
cat >compose.yml <<'YML'
services:
  web:
    image: busybox
    init: true
    mem_limit: 64m
    memswap_limit: 64m
    environment: [V]
    command:
      - sh
      - -c
      - |
        echo "release $$V starts"
        [ $$V = 0 ] && [ ! -e /leaked ] || exec httpd -f
        touch /leaked; mkfifo /requests /cache; httpd
        while read -r mb </requests; do echo "caching $$mb MB" >&2; head -c $${mb}000000 /dev/zero; done >/cache &
        exec tail /cache
    x-http: {host: shop.test, port: 80, certificate: none}
    deploy: {update_config: {monitor: 1ms}, placement: {constraints: [node.hostname == n2]}}
YML
leak() { ctl n1 exec shop_web sh -c "echo $1 >/requests"; } # MB

echo "== the night"
check "the service is deployed" release 0
for total in 15 30; do
	check "it leaks" leak 15
	check "up to $total MB" within 60 has_sample_over $total
done
leak 100 2>/dev/null # the kill may end this command too
check "it is killed" within 60 output_matches "^shop_web ran out of memory" despite_alerts viewer status
check "and starts again" within 60 has_running_tasks n1 shop_web 1
check "the peak is sampled" within 60 has_sample_over 60
dawn=$(($(date +%s) + 1)) # keeps the steps of the night short, however long the deploys take
killed_task=$(ctl n1 service ps -q shop_web)
for version in $(seq 10); do check "release $version is deployed" release "$version"; done
check "the killed task's record is gone" within 30 output_lacks "$killed_task" ctl n1 service ps -q shop_web

echo "== the morning"
check "the project's chart has the kill" within 30 output_matches '^  X .*shop_web.1 exited: out of memory' as_documented "top --since 12h shop$"
check "the service's has the peak" within 30 output_matches 'largest task: peak 6[0-9.]+MiB' \
	eval 'as_documented "top --since 12h shop_web" | grep Memory'
check "and the rise before it" eval 'samples | jq -e ".[:index(max)] | any(15e6 < . and . < 30e6) and any(30e6 < . and . < 45e6)"'
check "and the deploys" within 30 output_is 11 eval 'as_documented "top --since 12h shop_web" 2>/dev/null | grep -c "^  D "'
exit_time=$(as_documented "top --since 12h shop_web" 2>/dev/null | awk '$1 == "X" { print $4; exit }')
check "the log has the last line" output_matches 'caching 100 MB$' as_documented "service logs --until"
check "a search finds it too" output_matches '^shop_web.1.*@n2 .*caching 100 MB$' viewer stack logs --grep "100 MB" shop

echo "== the other commands of the manual"
check "status" within 60 as_documented status
check "net check" within 60 laptop net check
for page in troubleshooting history logs; do
	while read -r line; do
		line=${line/TIME/$exit_time} line=${line/--follow/}
		line=${line/11:00 --until 12:00/10m --until 0s} line=${line/\"yesterday 23:00\" --until 01:50/yesterday --until 0s}
		check "$page.md: $line" within 30 eval "viewer $line </dev/null"
	done < <(commands_of $page | grep -v "^net check")
done
cd /
finish_test
