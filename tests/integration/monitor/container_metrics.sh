#!/bin/bash
# Test: functional, 40 s
# A real Prometheus scrapes the containers' metrics. They agree with the kernel's counters, and end with their container.
set -uo pipefail
LAB=${LAB:-cmetrics}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/api/lib.sh
. "$integration_dir/api/lib.sh"

start_lab 1 1
cd "$work_dir" || exit 1
# Each container comes to rest, so that its counters can be compared exactly.
cat >compose.yaml <<'YML'
name: shop
x-common: &common { image: busybox, stop_signal: SIGKILL }
services:
  web:
    <<: *common
    cpus: 0.5
    mem_limit: 64m
    labels: { private: hunter2 }
    command: >
      sh -c 'dd if=/dev/urandom of=/file bs=1M count=8 conv=fsync; ping -c 1 192.168.77.1; echo ready; exec sleep 100000'
  flaky:
    <<: *common
    restart: always
    command: sh -c 'echo >>/runs; [ $$(wc -l </runs) = 3 ] && exec sleep 100000'
  host: { <<: *common, network_mode: host, command: sleep 100000 }
YML
cat >prometheus.yml <<'YML'
scrape_configs: [{ job_name: swarm, scrape_interval: 1s, static_configs: [{ targets: ["127.0.0.1:9323"] }] }]
YML
nsenter --target "$(cat "$run_dir/n1/holder")" --net prometheus --config.file prometheus.yml --storage.tsdb.path tsdb \
	--web.listen-address 127.0.0.1:9090 >prometheus.log 2>&1 &
background_pids+=($!)
results() { on_node n1 curl -sf -m 30 127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq -r ".data.result[] | $2"; }
value() { results "$1" '.value[1]'; } # QUERY
names() { results "$1" .metric.name | sort -u | xargs; } # QUERY

check "a project is deployed" ctl n1 up -d
check "and a plain container" docker_cli run -d --name plain --stop-signal KILL busybox sleep 100000
check "web has done its work" within 60 output_matches ready docker_cli logs shop-web-1
check "a dashboard's query finds every container" within 60 output_is "plain shop-flaky-1 shop-host-1 shop-web-1" \
	names 'sum by (name) (rate(container_cpu_usage_seconds_total{image!="", id=~"/docker/.+"}[1m]))'
check "Compose's labels select one" output_is shop-web-1 names \
	'container_last_seen{container_label_com_docker_compose_project="shop", container_label_com_docker_compose_service="web"}'
check "and so do those of Swarm mode" output_is shop-web-1 names \
	'container_last_seen{container_label_com_docker_swarm_service_name="shop_web", container_label_com_docker_stack_namespace="shop"}'
check "the image is that of 'docker ps'" output_is "$(docker_cli ps --no-trunc -f name=shop-web-1 --format '{{.Image}}')" \
	results 'container_last_seen{name="shop-web-1"}' .metric.image
check "other labels stay private" output_lacks hunter2 on_node n1 curl -sf 127.0.0.1:9323/metrics

echo "== the kernel's counters"
read -r id pid < <(docker_cli inspect -f '{{.Id}} {{.State.Pid}}' shop-web-1)
cgroup() { # CONTROLLER V1-FILE V2-FILE
	local prefix
	prefix=$(cat "$run_dir/n1/run/cgroup")
	cat "/sys/fs/cgroup/$prefix/$id/$3" 2>/dev/null || cat "/sys/fs/cgroup/$1/$prefix/$id/$2"
}
memory_stat() { # V1-KEY V2-KEY
	cgroup memory memory.stat memory.stat | awk -v v1="$1" -v v2="$2" '{ n[$1] = $2 } END { print (v1 in n) ? n[v1] : n[v2] }'
}
cpu_us() { cgroup cpuacct cpuacct.usage cpu.stat | awk 'NF == 1 { printf "%.0f\n", $1 / 1000 } $1 == "usage_usec" { print $2 }'; }
cpu_periods() { cgroup cpu cpu.stat cpu.stat | awk '$1 == "nr_periods" { print $2 }'; }
cpu_quota() { cgroup cpu cpu.cfs_quota_us cpu.max | cut -d ' ' -f 1; }
memory() { cgroup memory memory.usage_in_bytes memory.current; }
working_set() { echo $(($(memory) - $(memory_stat total_inactive_file inactive_file))); }
written() {
	cgroup blkio blkio.throttle.io_service_bytes_recursive io.stat | grep -oP '( Write |wbytes=)\K\d+' |
		awk '{ sum += $1 } END { print sum + 0 }'
}
writes() {
	cgroup blkio blkio.throttle.io_serviced_recursive io.stat | grep -oP '( Write |wios=)\K\d+' |
		awk '{ sum += $1 } END { print sum + 0 }'
}
traffic() { awk -v column="$1" 'NR > 2 && $1 != "lo:" { sum += $column } END { print sum }' "/proc/$pid/net/dev"; }
agrees() { # QUERY COMMAND...: the command prints what the query gives, to within one
	local expected found
	expected=$("${@:2}") found=$(value "round($1)")
	echo "the kernel has $expected, and Prometheus $found"
	[[ -n $expected && -n $found ]] && ((found - expected <= 1 && expected - found <= 1))
}
web='{name="shop-web-1"}'
check "CPU time" within 30 agrees "container_cpu_usage_seconds_total$web * 1e6" cpu_us
check "its two parts" output_is shop-web-1 names "container_cpu_user_seconds_total$web + container_cpu_system_seconds_total > 0"
check "CPU periods" within 30 agrees "container_cpu_cfs_periods_total$web" cpu_periods
check "the CPU limit" agrees "container_spec_cpu_quota$web" cpu_quota
check "memory" within 30 agrees "container_memory_usage_bytes$web" memory
check "the working set" within 30 agrees "container_memory_working_set_bytes$web" working_set
check "anonymous memory" within 30 agrees "container_memory_rss$web" memory_stat total_rss anon
check "the cache" within 30 agrees "container_memory_cache$web" memory_stat total_cache file
check "the memory limit" agrees "container_spec_memory_limit_bytes$web" cgroup memory memory.limit_in_bytes memory.max
check "bytes written" within 30 agrees "container_fs_writes_bytes_total$web" written
check "requests to write" within 30 agrees "container_fs_writes_total$web" writes
check "its own files have the 8 MiB that it wrote" within 60 output_is 8 value "floor(container_fs_usage_bytes$web / 2^20)"
check "its one process sleeps" within 60 output_is "sleeping 1" results "container_tasks_state$web > 0" '.metric.state + " " + .value[1]'
check "bytes received" within 30 agrees "container_network_receive_bytes_total$web" traffic 2
check "bytes sent" within 30 agrees "container_network_transmit_bytes_total$web" traffic 10
check "the work shows" output_is shop-web-1 names \
	"container_memory_usage_bytes$web > 4e6 and container_network_transmit_bytes_total > 0"
check "the host's traffic is no container's" output_is "" names 'container_network_receive_bytes_total{name="shop-host-1"}'
host_traffic() { on_node n1 cat /proc/net/dev | awk '$1 == "eth0:" { print $2 }'; }
check "but that of the root cgroup" within 30 agrees 'container_network_receive_bytes_total{id="/"}' host_traffic
check "restarts are counted" within 60 output_is 2 value 'swarm_container_restarts_total{name="shop-flaky-1"}'

scraped() { on_node n1 curl -sf -m 30 127.0.0.1:9323/metrics | awk -v name="$1{" 'index($0, name) == 1 && /name="'"$2"'"/ { print $NF }'; }
echo "== a container with cgroups of its own"
check "one starts" docker_cli run -d --name nested -m 200m --stop-signal KILL busybox sh -c \
	'dd if=/dev/zero of=/dev/shm/held bs=1M count=40; echo ready; exec sleep 100000'
check "and takes memory" within 60 output_matches ready docker_cli logs nested
read -r nested_id nested_pid < <(docker_cli inspect -f '{{.Id}} {{.State.Pid}}' nested)
for dir in /sys/fs/cgroup/{,memory/}"$(cat "$run_dir/n1/run/cgroup")/$nested_id"; do
	[ ! -d "$dir" ] || { mkdir "$dir/init" && echo "$nested_pid" >"$dir/init/cgroup.procs"; }
done
check "its first process has moved to one" grep -q /init "/proc/$nested_pid/cgroup"
sleep 0.3 # a scrape may get a reading that is this old
check "the next scrape has all of its memory" test "$(scraped container_memory_usage_bytes nested)" -ge $((40 << 20))
check "and its limit" output_is $((200 << 20)) scraped container_spec_memory_limit_bytes nested
# shellcheck disable=SC2016 # the container's shell expands it
check "one runs out of memory twice" docker_cli run -d --name greedy -m 16m --memory-swap 16m --restart always --stop-signal KILL \
	busybox sh -c 'echo >>/runs; [ $(wc -l </runs) = 3 ] && exec sleep 100000; exec tail /dev/zero'
check "both kills are counted" within 60 output_is 2 scraped container_oom_events_total greedy
check "both are removed" docker_cli rm -f nested greedy

echo "== what cAdvisor reads on the host"
root_dir=$(docker_cli info -f '{{.DockerRootDir}}')
mounts=$root_dir/image/$(docker_cli info -f '{{.Driver}}')/layerdb/mounts
check "a container has a layer's ID" output_is "$id" cat "$mounts/$id/mount-id"
check "also where the host's root is mounted elsewhere" output_matches '^\.\./' readlink "$mounts/$id"

echo "== removal"
check "the project is removed" ctl n1 down
check "its containers' series end" within 30 output_is plain names '{name!=""}'
check "the plain container is removed" docker_cli rm -f plain
check "its series end too" within 30 output_is "" names '{name!=""}'
check "while the node is still scraped" within 30 output_is 1 value up
check "no layer's ID is left" within 60 output_is "" ls -A "$mounts"
finish_test
