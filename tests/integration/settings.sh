#!/bin/bash
# Test: functional, 30 s
# Tests the cluster-wide settings that `init` and `update` accept: placement, task history and address pools.
# Also tests the agent's options that reserve resources for the host.
set -uo pipefail
LAB=${LAB:-settings}
export SWARM_AGENT_OPTIONS="--reserve-memory 300M --reserve-cpus 0.5"
. "$(dirname "$(readlink -f "$0")")/lib.sh"

get_setting() { ctl "${2:-n1}" cluster inspect --format "{{json .$1}}"; } # NAME [NODE]
# update_is_refused PATTERN OPTION...: succeeds if the update prints a matching error and changes no setting.
update_is_refused() {
	local pattern=$1 before
	shift
	before=$(ctl n1 cluster inspect)
	output_matches "$pattern" ctl n1 update "$@" && output_is "$before" ctl n1 cluster inspect
}
node_memory_bytes() { ctl n1 node inspect "$1" --format '{{.Description.Resources.MemoryBytes}}'; }
host_memory_bytes() { awk '/^MemTotal/ { printf "%.0f\n", $2 * 1024 }' /proc/meminfo; }
create_service() { # NAME OPTION...
	local name=$1
	shift
	ctl n1 service create -d --init --update-monitor 0s --name "$name" "$@" busybox sleep 100000
}
wait_until_running() { within 20 has_running_tasks n1 "$1" "$2"; } # SERVICE REPLICAS
runs_on_n_nodes() { # SERVICE COUNT
	[ "$(nodes_of_service "$1" | wc -l)" = "$2" ] || { nodes_of_service "$1"; return 1; }
}
count_tasks() { ctl n1 service ps "$1" -q | wc -l; }
force_update() { ctl n1 service update --force "$1" >/dev/null; }
inspect_network() { ctl n1 network inspect "$1" --format '{{json .}}'; }
start_lab 2 1

echo "== resources reserved for the host"
check "the node reports its memory minus the reservation" \
	output_is $(($(host_memory_bytes) - (300 << 20))) node_memory_bytes n2
check "a new service requests more memory than any node offers" \
	create_service large --reserve-memory $(($(host_memory_bytes) - (200 << 20)))
check "its task stays pending, and 'service ps' says why" \
	within 5 output_matches 'insufficient resources' ctl n1 service ps large --no-trunc
check "the service is removed" ctl n1 service rm large

echo "== invalid settings are refused, and nothing changes"
check "an update with one valid and one invalid option is refused as a whole" \
	update_is_refused 'must be from 1h to' --placement-strategy binpack --cert-expiry 5m
check "a pool that overlaps an existing one is refused" \
	update_is_refused '10.7.0.0/16 overlaps address pool 10.0.0.0/8' --addr-pool-add 10.7.0.0/16

echo "== placement"
check "the strategy is set to binpack" output_matches 'Swarm updated' ctl n1 update --placement-strategy binpack
check "'cluster inspect' shows the strategy" output_is '"binpack"' get_setting Placement
check "a service with reservations is created" create_service packed --replicas 2 --reserve-memory 20M
check "its tasks are running" wait_until_running packed 2
check "they are running on one node" runs_on_n_nodes packed 1
check "there is nothing to rebalance" output_matches 'nothing to move' ctl n1 rebalance --plan
check "the strategy is set back to spread" ctl n1 update --placement-strategy spread
check "now there is something to rebalance" output_matches 'would move packed' ctl n1 rebalance --plan

echo "== task history"
check "a service is created" create_service single
check "it is running" wait_until_running single 1
check "its task is replaced" force_update single
check "the whole history is kept" output_is 2 count_tasks single
check "the history limit is set to 0" ctl n1 update --task-history-limit 0
check "the service's task is replaced again" force_update single
check "only the running task remains" within 5 output_is 1 count_tasks single

echo "== address pools"
check "a network is created from the default pool" ctl n1 network create -d overlay old_net
check "the pool is replaced" ctl n1 update --addr-pool-add 172.30.0.0/16 --addr-pool-rm 10.0.0.0/8
check "another network is created" ctl n1 network create -d overlay new_net
check "its subnet comes from the new pool" within 5 output_matches '"Subnet": *"172\.30\.' inspect_network new_net
check "the old network keeps its subnet" output_matches '"Subnet": *"10\.' inspect_network old_net

echo "== settings passed to 'init'"
check "a node leaves" ctl n2 leave --force
check "an invalid subnet size is refused" \
	output_matches 'subnet size 4: expected a prefix length of 8 to 30' ctl n2 init --subnet-size 4
n2_address=$(ctl n1 node inspect n2 --format '{{.Status.Addr}}')
check "a pool that is too small is refused" \
	output_matches "hold a /20 subnet" ctl n2 init --advertise-addr "$n2_address" --default-addr-pool 192.168.0.0/24
check "no cluster is created" output_matches 'Swarm: inactive' ctl n2 info
check "valid settings are accepted" output_matches 'Swarm initialized' ctl n2 init --advertise-addr "$n2_address" \
	--default-addr-pool 192.168.0.0/24 --default-addr-pool-mask-length 26 \
	--task-history-limit 2 --placement-strategy binpack --cert-expiry 48h --dispatcher-heartbeat 2s
check "the pool is applied" output_matches '192.168.0.0/24' get_setting AddressPools n2
check "the subnet size is applied" output_is 26 get_setting SubnetSize n2
check "the history limit is applied" output_is 2 get_setting TaskHistoryLimit n2
check "the strategy is applied" output_is '"binpack"' get_setting Placement n2
check "the certificate expiry is applied" output_is $((48 * 3600 * 1000)) get_setting NodeCertLifetimeMs n2
check "the heartbeat period is applied" output_is 2000 get_setting HeartbeatMs n2
finish_test
