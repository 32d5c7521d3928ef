#!/bin/bash
# Deploys 50 bad releases of a one-replica web service, in five kinds, and 50 good ones of a service that needs 8 s to
# start. A visitor of each service asks all nodes in turn. The services have no deploy: key and no health check.
# shellcheck disable=SC2016
set -uo pipefail
LAB=${LAB:-releases}
SWARM_MONITOR=
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../integration/lib.sh"
n_releases=${RELEASES:-50}

serve='mkdir /www; echo "$VERSION" >/www/index.html; exec httpd -f -h /www'
bad_kinds=(
	'busybox echo "FATAL: syntax error"; exit 1'
	'busybox sleep 2; : "${DATABASE_HOST?}"'
	"busybox $serve -p 127.0.0.1:80"
	'busybox exec tail /dev/zero'
	"busybox:mistyped $serve"
)
release() { # NAME VERSION IMAGE COMMAND [OPTION...]
	VERSION=$2 IMAGE=$3 START=$4 NAME=$1 ctl n1 up -d -q -p "$1" "${@:5}" >>"$1.log" 2>&1
}
visit_until_done() { # NAME: prints "BODY STATUS SECONDS" for each request
	local i=0
	until [ -e "$1.done" ]; do
		nsenter --net="/run/netns/swl-$LAB" curl -s -m 60 -w '%{http_code} %{time_total}\n' -H "Host: $1.test" \
			"http://192.168.77.$((i++ % 3 + 1))/" | xargs
		sleep 0.1
	done
}
deploy_bad_releases() {
	local i kind
	for ((i = 0; i < n_releases; i++)); do
		kind=${bad_kinds[i % ${#bad_kinds[@]}]}
		release bad "bad$i" "${kind%% *}" "${kind#* }" --timeout 10s && echo "release bad$i was reported as good"
	done
}
deploy_good_releases() {
	local i
	for ((i = 1; i <= n_releases; i++)); do
		release good "$i" busybox "sleep 8; $serve" || echo "release $i was reported as bad"
	done
}
measure() { # NAME
	visit_until_done "$1" >"$1.visits" &
	"deploy_$1_releases"
	touch "$1.done"
	wait
	awk -v title="$n_releases $1 releases" '
		{ failed += $(NF - 1) != 200; slow += $NF > 1; if ($NF > longest) longest = $NF; if (NF == 3) versions[$1] }
		END {
			for (v in versions) n_versions++
			printf "%s: %d requests, %d failed, %d over 1 s, the longest %.2f s; versions seen: %d\n",
				title, NR, failed, slow, longest, n_versions
		}' "$1.visits"
}

start_lab 3 1
cd "$work_dir" || exit
cat >compose.yml <<'YML'
services:
  web:
    image: ${IMAGE}
    init: true
    restart: unless-stopped
    mem_limit: 32m
    command: [sh, -c, '${START}']
    environment: [VERSION]
    x-http: { host: "${NAME}.test", port: 80, certificate: none }
YML
for name in bad good; do release $name 0 busybox "$serve" || die "the first release failed: $(cat $name.log)"; done
measure bad &
measure good
wait
echo "targets: no request fails; over the good releases, none takes more than 1 s"
cd /
