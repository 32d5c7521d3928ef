#!/bin/bash
# Test: slow, 60 s
# The managers keep an adopted port at its address, whichever command would open it.
set -uo pipefail
LAB=${LAB:-adports}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

answers() { output_is hello on_node "$1" curl -sm 1 "http://$2/"; } # NODE ADDRESS:PORT
is_open() { within 20 answers n2 192.168.77.1:8123; }
is_private() { within 20 answers n1 "127.0.0.1:${1:-8123}" && within 10 not answers n2 "192.168.77.1:${1:-8123}"; }
# A PortScope as `adopt` writes it: port 80 of shop_web was published at 127.0.0.1:8123.
save_scope() { printf '\x12\x1a\x0a\x08shop_web\x18\x50\x20\xbb\x3f\x32\x09127.0.0.1' | ctl n1 config create swarm-ports.shop -; }
readonly kept='keep the addresses that they had in Docker'

start_lab 2 1
cd "$work_dir" || exit 1
cat >compose.yaml <<'YML'
name: shop
services:
  web:
    image: busybox
    command: sh -c 'echo hello >/tmp/index.html; exec httpd -f -h /tmp'
    stop_signal: KILL
    environment: [RELEASE]
    ports: ["${BIND:-0.0.0.0}:8123:80"]
    deploy: {placement: {constraints: [node.hostname == n1]}}
YML

echo "== a port that is open"
check "the project is deployed" ctl n1 up -d
check "other hosts reach the port" is_open
check "the project gets its scope" save_scope
check "the next deploy says that it keeps the address" output_matches "$kept" ctl n1 up -d
check "the port is closed" is_private

echo "== no command opens it again"
export RELEASE=2
check "another deploy is warned" output_matches "$kept" ctl n1 up -d
check "it keeps the port closed" is_private
check "the next finds nothing to change" output_matches "No changes" ctl n1 up -d
check "a rollback to the open generation is warned" output_matches "$kept" ctl n1 stack rollback shop 1
check "it keeps the port closed" is_private
check "service update is warned" output_matches "$kept" ctl n1 service update --publish-add 8124:80 shop_web
check "its new port is closed too" is_private 8124
check "a one-off task publishes a port" ctl n1 compose run -d -p 8125:80 web
check "that is closed as well" is_private 8125

echo "== the scope is given up"
check "the ports are opened" ctl n1 adopt --open-ports --force shop
check "the next deploy goes by the files" output_lacks "$kept" ctl n1 up -d
check "other hosts reach the port again" is_open
finish_test
