#!/bin/bash
# Test: functional, 120 s
# A shop goes from one Docker server to other nodes, with backups, and that server is retired. It has a named volume, an
# anonymous one, a folder and a configuration file. A client orders throughout.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-retire}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/adopt/lib.sh
. "$integration_dir/adopt/lib.sh"

start_lab 3 2
require "dockerd starts" start_dockers n1
require "Docker gets an image of PostgreSQL" import_postgres n1
shop_dir=$(project_dir n1 shop)
cp -r "$adopt_dir/shop" "$shop_dir"
echo GREETING=hello >"$shop_dir/.env"
echo first >"$shop_dir/shop.conf"
sed -i 's|/cache]|/cache, "./shop.conf:/shop.conf"]|' "$shop_dir"/compose.y*ml
cp -r "$shop_dir" "$work_dir/shop" && cd "$work_dir/shop" || exit
require "Compose starts the shop" compose n1 shop up -d
ORDER_PAUSE=0.7 start_client 192.168.77.1 192.168.77.2
check_orders "in Docker"

require "the shop is adopted" laptop adopt shop
check "its ports may open on every node" laptop adopt --open-ports shop
check "the first deploy asks before it replaces the server's writable file" \
	output_matches 'hidden-data: .* its files are in "/srv/shop/shop.conf"' exits_with 7 laptop up -d
check "it does not warn of its data" output_lacks "not sent" laptop up -d --yes
check "the folder is taken over" output_matches "is now shop:./uploads" laptop volume take-over /srv/shop/uploads
check "a repetition succeeds" output_is shop:./uploads laptop volume take-over shop:./uploads
check "Docker can't go back to the original unasked" output_matches '[-]-force' not laptop adopt --back shop
check "the server can't go before the move is final" output_matches "adopt --done shop" not laptop node retire --yes n1
check "the move is final" laptop adopt --done shop
echo secret >password
check "there is a backup target" laptop backup-target create far "$work_dir/repository" --password-file password --node n2
echo 'x-swarm-backup: {to: far, cron: "0 0 29 2 *"}' | tee -a compose.y*ml >/dev/null
echo second >shop.conf
check "the key and an edit are deployed" laptop up -d
check "the edit has arrived" output_is second ctl n2 exec shop_web cat /shop.conf
check "a backup holds the anonymous volume too" output_matches "holds .*anon-" laptop volume backup shop:./uploads
require "the server is retired" laptop node retire --yes n1
check "no rollback leads to it" output_matches "node that has been removed" not laptop stack rollback shop 1
stop_docker
"$lab_script" kill n1 all
check "the shop takes orders" within 30 has_orders $(($(wc -l <"$journal") + 3))
check "no acknowledged order is lost" \
	within 10 run_outside /usr/bin/python3 "$adopt_dir/client.py" compare "$journal" 192.168.77.2
cd /
finish_test
