#!/bin/bash
# Test: journey, 120 s
# A site's first days, from a laptop: it is built, served over HTTPS and edited, and survives a bad release and the loss
# of the leader's host.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-site}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/route/http/lib.sh
. "$integration_dir/route/http/lib.sh"

mkdir -p "$work_dir/site/prices" && cd "$work_dir/site" || exit
echo "tea 3" >prices/index.html
cat >compose.yml <<'YML'
services:
  web:
    build: .
    init: true
    restart: always
    x-http: site.test:80
    deploy: { replicas: 2 }
  prices:
    image: busybox
    init: true
    restart: always
    command: httpd -f -h /www
    volumes: ["./prices:/www:ro"]
    ports: ["8080:80"]
YML
release() { # PAGE [COMMAND]
	printf 'FROM busybox\nRUN mkdir /www && echo %s >/www/index.html\nCMD %s\n' "$1" "${2:-exec httpd -f -h /www}" >Dockerfile
	laptop up -d --build
}
crash='echo FATAL: no database; exit 3'
page_at() { fetch "$1" https://site.test/; } # NODE
prices_at() { fetch "$1" http://site.test:8080/ --connect-timeout 5; } # NODE

start_lab 3 3
echo "== the first deploy"
check "up notices a crash" exits_with 1 release zero "$crash"
check "and shows the program's output" grep -q '^ *FATAL: no database' <<<"$(<"$work_dir/out")"
check "the corrected project is deployed" release one
check "the cluster has a certificate authority" within 10 trust_cluster
for node in n1 n2 n3; do
	check "$node serves it over HTTPS" within 10 output_is one page_at $node
	check "and the mounted file on a published port" within 10 output_is "tea 3" prices_at $node
done
check "one service reaches another by its name" output_is "tea 3" laptop compose exec -T web wget -qO- http://prices/

echo "== an edit and a bad release, while visitors come"
n_visits=0
until [ -e ../enough ]; do page_at n$((++n_visits % 3 + 1)); sleep 0.1; done >../visits 2>&1 &
visitor=$!
background_pids+=($!)
check "the edit is deployed" release two
check "it is served" output_is two page_at n1
check "a release that crashes is rolled back" exits_with 6 release three "$crash"
check "the edit is still served" output_is two page_at n1
touch ../enough
wait $visitor
check "each visit got a good release" output_is $'one\ntwo' sort -u ../visits

echo "== the leader's host loses its power"
check "there is a leader" within 10 eval 'current_leader | grep . >leader'
lost=$(<leader)
survivor=n$((${lost#n} % 3 + 1))
"$lab_script" kill "$lost" all
check "the others miss it" within 30 node_is "$lost" down $survivor
check "both replicas run again" within 30 has_running_tasks $survivor site_web 2
check "the site is served" within 30 output_is two page_at $survivor
check "so is the mounted file" within 30 output_is "tea 3" prices_at $survivor
check "the laptop takes the project down" laptop down
check "no container is left" within 30 output_is 0 count_containers
cd /
finish_test
