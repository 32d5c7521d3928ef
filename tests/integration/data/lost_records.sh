#!/bin/bash
# Test: functional, 70 s
# The managers' records are older than the disks: after a restore of the managers, and after a host
# has left and joined again. No task may start empty, and every replacement can be undone.
# shellcheck disable=SC2016,SC2119,SC2317
set -uo pipefail
LAB=${LAB:-lostrec}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/data/volume/lib.sh
. "$integration_dir/data/volume/lib.sh"

echo phrase >"$work_dir/passphrase"
back_up() { ctl n1 cluster backup --passphrase-file "$work_dir/passphrase" "$work_dir/$1"; }
restore() {
	"$lab_script" kill n1 all
	find "$(state_of n1)" -mindepth 1 -delete
	"$lab_script" reboot n1
	ctl n1 init --from-backup "$work_dir/$1" --passphrase-file "$work_dir/passphrase" --advertise-addr 192.168.77.1
}
advises() { output_matches "$1" ask explain shop_db; }
count_starts() { grep -c start "$acks/log"; }

start_lab 3 1
ask node update --availability drain n1 >/dev/null
laptop node ls >/dev/null # the backup must know this operator
check "the managers are backed up before the first deploy" back_up empty
write_project
check "the project is deployed" laptop up -d
check "it writes" within 10 is_writing
home=$(db_node) target=$(another_node n1 "$(db_node)")

echo "== the managers forget a move"
check "the managers are backed up" back_up deployed
check "the volume moves" ask volume move shop_data "$target"
check "the managers are restored" restore deployed
starts=$(count_starts)
check "the task waits, and names the node" within 30 advises "missing on $home.*swarmctl volume adopt shop_data $target"
check "explain gives the copy's size and age" advises "^  $target: [0-9.]+k?B, last written [0-9]+ [a-z]+ ago"
check "no task has started meanwhile" output_is "$starts" count_starts
check "an adoption asks first" output_matches "shop:./more as it is on $target" not ask volume adopt shop_data </dev/null
check "the copy is adopted" ask volume adopt --yes shop_data "$target"
check "the task writes there" within 10 is_writing_on "$target"
check "no write was lost" no_write_was_lost

echo "== the managers forget the stack"
check "the managers are restored" restore empty
check "the workers are back" within 30 eval 'node_is n2 ready && node_is n3 ready'
ask node update --availability drain "$(ctl n1 info --format '{{.Swarm.NodeID}}')" >/dev/null
check "a deploy on a node does not converge" \
	within 30 output_matches "volume adopt shop_data $target" not ctl n1 up -d --timeout 3s
check "a directory is adopted by its name, with the volume" ask volume adopt --yes shop:./more
check "the task writes there" within 10 is_writing_on "$target"
check "no write was lost" no_write_was_lost

echo "== a host leaves and joins again"
old_id=$(ctl "$target" info --format '{{.Swarm.NodeID}}')
check "leave names the data" output_matches 'shop_db.1 keeps its data in the volume "shop_data"' ctl "$target" leave --yes
check "the host joins" ctl "$target" join --token "$(ask join-token -q worker)" 192.168.77.1:2377
check "the task names the host" within 30 advises "swarmctl volume adopt shop_data $target"
check "the former node is removed" ask node rm --force "$old_id"
check "the task still waits" within 10 advises "has been removed.*swarmctl volume adopt shop_data $target"
check "the copy is adopted" ask volume adopt --yes shop_data "$target"
check "the task writes there" within 10 is_writing_on "$target"
check "no write was lost" no_write_was_lost

echo "== the wrong copy is adopted, and that is undone"
in_db 'echo right >/data/note'
check "a stray volume is made" ask service create -q --mode global-job --name stray --constraint "node.hostname==$home" \
	--mount src=shop_data,dst=/data busybox sh -c 'echo wrong >/data/note'
ask service rm stray >/dev/null
check "status points it out" within 20 output_matches "$home also has a volume \"shop_data\"" ask status
check "the copy in use is not removed from its node" output_matches "copy of shop_data that tasks use" \
	not ask volume rm --node "$target" shop_data
check "the stray one is adopted" output_matches "$home has no shop:./more" ask volume adopt --yes -d shop_data "$home"
check "the replaced volume is kept" within 20 output_matches "^shop_data.kept-[0-9]+$" ask volume ls -q
kept=$(ask volume ls --format '{{.Name}} {{.Nodes}}' | sed -n "s/^\(shop_data.kept-[0-9]*\) $target$/\1/p")
check "it is put back" within 5 ask volume adopt --yes shop_data --from "$kept"
check "the task has its data" output_is right in_db 'cat /data/note'
check "no write was lost" no_write_was_lost

echo "== kept data is removed"
kept_data() { ask volume ls --format '{{.Name}}' | grep '[.]kept-'; }
check "a directory is among it" output_matches "^shop:./more.kept-" kept_data
# shellcheck disable=SC2046
check "it is removed, except from the node that is down" output_matches "n1 may still have" exits_with 1 ask volume rm --purge $(kept_data)
check "none is left" output_is "" find "$(state_of n2)" "$(state_of n3)" -name '*.kept-*'
check "a directory in use is not" output_matches "volume shop:./more is used by task shop_db.1" not ask volume rm shop:./more
check "the task still writes" within 10 is_writing

finish_test
