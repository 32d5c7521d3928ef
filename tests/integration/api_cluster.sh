#!/bin/bash
# Test: functional, 240 s
# Uses Docker's own clients to create, inspect and change a cluster of three managers and a worker. `python_client NAME`
# imitates the API calls of a third-party tool. The helpers are defined in api/lib.sh.
set -uo pipefail
LAB=${LAB:-apiswarm}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$integration_dir/api/lib.sh"

same_output() { # ARG...: succeeds if swarmctl and docker print the same output
	local swarmctl_output
	swarmctl_output=$(sorted ctl n1 "$@") && [ -n "$swarmctl_output" ] &&
		output_is "$swarmctl_output" sorted docker_cli "$@"
}
task_ids() { sorted ctl n1 stack ps -q -f desired-state=running "$1"; }
service_field() { ctl n1 service inspect "$1" | jq -cS ".[0]$2"; } # SERVICE JQ-PATH
cli_has_detach() { docker_cli stack deploy --help | grep -q -e --detach; }

registry=192.168.77.250:5001
export SWARM_AGENT_OPTIONS="--insecure-registry $registry"
start_lab 5 3 --empty
echo "== a host without a cluster"
check "swarm-dockerd does not start until a client connects" exits_with 1 swarm_dockerd_pid n1
check "'info' reports an inactive node" \
	output_is "inactive false" docker_cli info -f '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}'
check "the host has no containers" output_is "" docker_cli ps -q
check "'service ls' explains how to create a cluster" fails_with 'not a swarm manager.*swarm init' docker_cli service ls
# shellcheck disable=SC2086
check "'init' prints the join command" \
	output_matches 'docker swarm join --token .* 192.168.77.1:2377' docker_cli swarm init --task-history-limit 4 $SWARM_INIT_OPTIONS
check "'init' applies --task-history-limit" output_is 4 ctl n1 cluster inspect --format '{{.TaskHistoryLimit}}'
for n in n2 n3; do check "$n joins as a manager" output_matches "as a manager" join_swarm $n manager; done
check "n4 joins as a worker" output_matches "as a worker" join_swarm n4 worker
check "one manager is the leader, and the other two are reachable" \
	within 120 output_is "Leader Reachable Reachable" sorted docker_cli node ls --format '{{.ManagerStatus}}'
check "all nodes are ready" \
	within 120 output_is "Ready Ready Ready Ready" sorted docker_cli node ls --format '{{.Status}}'

echo first >"$work_dir/page"
cat >"$work_dir/stack.yml" <<'YML'
version: "3.9"
services:
  web:
    image: busybox
    command: sh -c 'seq 5; exec httpd -f -p 80 -h /www'
    stop_signal: SIGKILL
    environment: { PASSWORD: s3cret, A: b }
    cap_add: [sys_nice, NET_ADMIN]
    extra_hosts: ["far:192.0.2.1"]
    ports: ["8081:81", "8080:80"]
    configs: [{ source: page, target: /www/index.html }]
    secrets: [second, first]
    depends_on: [data]
    deploy:
      replicas: 2
      labels: { traefik.enable: "true" }
      resources: { limits: { memory: 64M } }
      update_config: { monitor: 10ms, max_failure_ratio: 0.1 }
  data:
    image: busybox
    command: sleep 100000
    stop_signal: SIGKILL
    shm_size: 32m
    volumes: ["data:/data"]
    deploy:
      placement: { constraints: [node.hostname == n1] }
      update_config: { monitor: 10ms }
configs: { page: { file: page } }
secrets: { first: { file: page }, second: { file: page } }
volumes: { data: {} }
YML
echo "== listing and inspecting"
check "swarmctl deploys a stack" ctl n1 stack deploy -d -c "$work_dir/stack.yml" shop
check "Swarm Visualizer's calls work while tasks are starting" output_matches '^4 ' python_client visualizer
check "the stack's web service is running" within 120 has_running_tasks n1 shop_web 2
check "its data service is running" within 120 has_running_tasks n1 shop_data 1
# Run these checks with /usr/bin/docker. If $DOCKER or the PATH selects another docker CLI, repeat them with that one.
selected_docker_path=$docker_path
for docker_path in $(printf '%s\n' /usr/bin/docker "$selected_docker_path" | uniq); do
	echo "-- $(docker_cli --version)"
	check "'version' reports the API version" output_is 1.47 docker_cli version -f '{{.Server.APIVersion}}'
	check "'version' lists an Engine component" output_matches '^ Engine:' docker_cli version
	check "'info' reports an active manager and four nodes" output_is "active true 4" docker_cli info \
		-f '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}} {{.Swarm.Nodes}}'
	check "'info' on a worker reports that it is not a manager" \
		output_is "active false 0" via_node n4 docker_cli info \
		-f '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}} {{.Swarm.Nodes}}'
	check "'info' works without a format" output_matches "Is Manager: true" docker_cli info
	check "'node ls' matches swarmctl" \
		same_output node ls --format '{{.Hostname}}:{{.Self}}:{{.Status}}:{{.Availability}}'
	check "a worker refuses 'node ls'" fails_with "not a swarm manager" via_node n4 docker_cli node ls
	check "'stack ls' matches swarmctl" same_output stack ls --format '{{.Name}}:{{.Services}}'
	check "'stack services' matches swarmctl" \
		same_output stack services shop --format '{{.Name}}:{{.Replicas}}:{{.Image}}'
	check "'stack ps' matches swarmctl" same_output stack ps shop --format '{{.Name}}:{{.Node}}:{{.DesiredState}}'
	check "'service ps' matches swarmctl" same_output service ps shop_web --no-trunc -q
	check "'service inspect --pretty' shows the port" \
		output_matches "PublishedPort = 8080" docker_cli service inspect --pretty shop_web
	check "'inspect' finds a service" output_is shop_web docker_cli inspect -f '{{.Spec.Name}}' shop_web
	check "'service logs' applies --tail to each task" \
		within 60 output_is 6 count_lines docker_cli service logs --tail 3 shop_web
	check "log lines start with the task's name" \
		output_matches '^shop_web\.1\.[0-9a-z]{12}@n[1-4] +\| 5' docker_cli service logs shop_web
	check "'events' shows the creation of the service" within 60 output_matches 'service create .*name=shop_web' \
		docker_cli events --since 1h --until 0s --filter type=service
done
for version_prefix in "" /v1.24 /v1.41 /v1.51; do
	check "GET $version_prefix/services lists both services" \
		output_is "shop_data shop_web" sorted jq -r '.[].Spec.Name' <(api $version_prefix/services)
done
check "Swarm Visualizer's calls work" output_is "4 3" via_read_only_socket python_client visualizer
check "Portainer's calls work" python_client portainer
check "docker-py's high-level classes work" python_client high_level_classes
addresses=$(via_read_only_socket python_client traefik)
check "Traefik's calls find a virtual IP and two tasks" output_is 3 wc -w <<<"$addresses"
for address in $addresses; do
	check "the address $address answers" within 60 output_is first ctl n1 exec shop_data wget -qO- "$address"
done

# Start Prometheus now, so that it has time to discover its targets. The next section checks what it has found.
for role in nodes services tasks; do
	echo "- { job_name: $role, scrape_interval: 1h, dockerswarm_sd_configs: [{ host: 'unix://$run_dir/n1/run/docker-ro.sock', role: $role, refresh_interval: 5s }] }"
done | sed '1i scrape_configs:' >"$work_dir/prometheus.yml"
nsenter --net="/run/netns/swl-$LAB" prometheus --config.file "$work_dir/prometheus.yml" \
	--storage.tsdb.path "$work_dir/tsdb" \
	--web.listen-address 127.0.0.1:9090 >"$work_dir/prometheus.log" 2>&1 &
prometheus_pid=$!
background_pids+=($!)
count_targets_per_job() {
	outside_cluster curl -s http://127.0.0.1:9090/api/v1/targets |
		jq -c '.data.activeTargets | group_by(.scrapePool) | map(length)'
}

echo "== docker and swarmctl print the same output"
while read -r arguments; do
	eval "set -- $arguments"
	check "$arguments" within 20 same_output "$@"
done <"$integration_dir/api/same_output.txt"
check "Prometheus discovers every node, and every port of the services and tasks" \
	within 120 output_is "[4,3,5]" count_targets_per_job
check "Prometheus logs no errors" exits_with 1 grep level=error "$work_dir/prometheus.log"
kill $prometheus_pid

echo "== the read-only socket"
check "the socket refuses DELETE" output_is 403 via_read_only_socket http_status /services/shop_web -X DELETE
check "it refuses access to files" \
	output_is 403 via_read_only_socket http_status "/containers/$(docker_cli ps -q -f name=shop_data)/archive?path=/"
check "it refuses POST" output_is 403 via_read_only_socket http_status /services/create -d '{}'
for path in swarm/unlockkey images/busybox/get images/busybox/history distribution/busybox/json; do
	check "it refuses /$path" output_is 403 via_read_only_socket http_status /$path
done
check "it shows the names of environment variables" output_matches '"PASSWORD="' via_read_only_socket api /services
for path in services tasks; do
	check "it hides the variables' values in /$path" output_lacks s3cret via_read_only_socket api /$path
done
check "it hides the values of a container's variables" \
	output_matches '"PATH="' via_read_only_socket api "/containers/$(docker_cli ps -q -f name=shop_data)/json"
check "it hides config data" output_is null jq '.[0].Spec.Data' <(via_read_only_socket api /configs)
check "it hides join tokens" output_is '"" ""' xargs -d '\n' < <(via_read_only_socket api /swarm | jq '.JoinTokens[]')

echo "== one stack, two tools"
old_tasks=$(task_ids shop) old_spec=$(service_field shop_web .Spec)$(service_field shop_data .Spec)
check "docker redeploys the stack that swarmctl deployed" docker_cli stack deploy -c "$work_dir/stack.yml" shop
check "no spec has changed, not even depends_on or shm_size" \
	output_is "$old_spec" echo "$(service_field shop_web .Spec)$(service_field shop_data .Spec)"
check "no task has restarted" output_is "$old_tasks" task_ids shop
check "swarmctl sets a progress deadline" ctl n1 service update -d --update-progress-deadline 7m shop_web
old_spec=$(service_field shop_web '.Spec | del(.Mode)')
check "'service scale' succeeds" docker_cli service scale shop_web=3
check "scaling changes only the number of replicas" output_is "$old_spec" service_field shop_web '.Spec | del(.Mode)'
check "docker removes the stack" docker_cli stack rm shop
check "swarmctl no longer lists the stack" within 120 output_is "" ctl n1 stack ls -q
sed -i /shm_size/d "$work_dir/stack.yml"
check "docker deploys a new stack" docker_cli stack deploy -c "$work_dir/stack.yml" s2
check "its services are running" \
	within 120 output_is "1/1 2/2" sorted docker_cli stack services s2 --format '{{.Replicas}}'
check "swarmctl lists the stack" output_is s2 ctl n1 stack ls --format '{{.Name}}'
old_tasks=$(task_ids s2) old_revisions=$(service_field s2_web .RevisionID)$(service_field s2_data .RevisionID)
check "docker deploys it again" \
	docker_cli stack deploy $(cli_has_detach && echo --detach=false) -c "$work_dir/stack.yml" s2
check "swarmctl deploys the same stack" ctl n1 stack deploy -c "$work_dir/stack.yml" s2
check "docker deploys it a third time" docker_cli stack deploy -c "$work_dir/stack.yml" s2
check "no task has restarted" output_is "$old_tasks" task_ids s2
check "no revision has changed" \
	output_is "$old_revisions" echo "$(service_field s2_web .RevisionID)$(service_field s2_data .RevisionID)"
check "depends_on is still there" output_is '"s2_data"' service_field s2_web '.Spec.DependsOn[0].Service'
web_task_ids() { sorted docker_cli service ps -q s2_web; }
old_tasks=$(web_task_ids)
sed 's/command: sleep 100000/command: sleep 200000\n    shm_size: 32m/' "$work_dir/stack.yml" >"$work_dir/changed.yml"
sleep_time_and_shm_size() { service_field s2_data '.Spec.TaskTemplate.ContainerSpec | [.Args[1], .ShmSize]'; }
check "swarmctl changes one service" ctl n1 stack deploy --yes -c "$work_dir/changed.yml" s2
check "its command and shm_size have changed" output_is '["200000",33554432]' sleep_time_and_shm_size
check "docker deploys the original file again" docker_cli stack deploy -c "$work_dir/stack.yml" s2
check "the command is reverted, but shm_size is kept, because Docker's API can't express it" \
	output_is '["100000",33554432]' sleep_time_and_shm_size
check "the update completes" \
	within 120 output_is completed docker_cli service inspect -f '{{.UpdateStatus.State}}' s2_data
check "the other service has kept its tasks" output_is "$old_tasks" web_task_ids
echo second >"$work_dir/page"
check "a deploy can change a config's content (Docker's own daemon does not allow this)" \
	docker_cli stack deploy -c "$work_dir/stack.yml" s2
check "the new content is served" within 120 output_is second outside_cluster curl -s -m 20 192.168.77.4:8080
check "the config's old version is not listed" output_is s2_page docker_cli config ls --format '{{.Name}}'
check "a service is updated so that its task takes an hour to stop" \
	docker_cli service update -q --stop-signal CONT --stop-grace-period 1h --secret-add s2_first s2_data
slow_container=$(docker_cli ps -q -f name=s2_data)
check "'stack rm' does not wait for that task" docker_cli stack rm s2
check "none of the stack's objects is listed" \
	output_is "" echo "$(docker_cli service ls -q)$(docker_cli secret ls -q)$(docker_cli network ls -q -f type=custom)"
docker_cli stack deploy -c "$work_dir/stack.yml" s2 >"$work_dir/redeploy.log" 2>&1 &
check "the slow task is still running, and 'docker kill' stops it" docker_cli kill "$slow_container"
check "the background deploy, which had to wait for that task, succeeds" wait $!
check "swarmctl removes the stack that docker deployed" ctl n1 stack rm s2
check "its network is gone" output_is "" ctl n1 network ls -q
check "docker builds the image of the demo application (deploy/shop)" \
	docker_cli build -q -t shop/web "$repo_dir/deploy/shop/web"
check "docker deploys the demo with that image" \
	output_lacks "could not be accessed|error" docker_cli stack deploy -c "$repo_dir/deploy/shop/stack.yml" s3
check "the demo serves requests" within 120 outside_cluster curl -sf -m 20 192.168.77.2:8080
old_revisions=$(service_field s3_web .RevisionID)$(service_field s3_data .RevisionID)
check "a second deploy succeeds" docker_cli stack deploy -c "$repo_dir/deploy/shop/stack.yml" s3
check "the second deploy changes no revision" \
	output_is "$old_revisions" echo "$(service_field s3_web .RevisionID)$(service_field s3_data .RevisionID)"
check "'stack rm' succeeds, with --detach=false if the CLI has that option" \
	docker_cli stack rm $(cli_has_detach && echo --detach=false) s3
check "the stack is gone" within 120 output_is "" ctl n1 stack ls -q

echo "== services"
fast_rollout_options=(-q --update-monitor 10ms --rollback-monitor 10ms --stop-signal KILL)
image_of() { docker_cli service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' "$1"; }
check "'secret create' succeeds" docker_cli secret create token "$work_dir/page"
check "'config create' succeeds" docker_cli config create page "$work_dir/page"
check "'service create' succeeds" docker_cli service create "${fast_rollout_options[@]}" \
	--name web --replicas 3 -p 8080:80 --secret token --config page busybox httpd -f -h /
for n in 1 2 3 4; do
	check "n$n serves the config" within 60 output_is second outside_cluster curl -s -m 20 192.168.77.$n:8080/page
done
check "the task can read the secret" output_is second ctl n1 exec web cat /run/secrets/token
check "the secret can't be removed while it is in use" \
	output_matches 'service web"}.400$' xargs -d '\n' < <(api /secrets/token -X DELETE -w '%{http_code}')
check "'update --image' succeeds" docker_cli service update -q --image shop/web web
check "the update is rolled out" \
	output_is "shop/web:latest shop/web:latest shop/web:latest" sorted docker_cli service ps \
	-f desired-state=running --format '{{.Image}}' web
check "a rollback begins" docker_cli service rollback -d web
check "the rollback completes" \
	within 120 output_is rollback_completed docker_cli service inspect -f '{{.UpdateStatus.State}}' web
check "the previous image is back" output_matches ^busybox image_of web
old_tasks=$(sorted docker_cli service ps -q -f desired-state=running web)
check "a label is added to the service" docker_cli service update -d --label-add short=lived web
check "the label change is rolled back" docker_cli service rollback -d web
check "no task is replaced" output_is "$old_tasks" sorted docker_cli service ps -q -f desired-state=running web
update_10_times() { for i in $(seq 10); do docker_cli service update -d --label-add "a=$i" web || return; done; }
check "an update begins" docker_cli service update -d --force --update-delay 1s web
check "10 more updates succeed while that update is in progress" update_10_times
check "an update based on an old version is accepted if no other client has changed the service" \
	python_client update_from_stale_version web
check "an update based on an old version is refused if another client has changed the service" \
	output_matches "^500 update out of sequence" python_client conflicting_updates web
run_10_concurrent_updates() {
	seq 10 | xargs -P 10 -I N "$lab_script" ctl n1 service update -d --label-add updateN=1 web
}
check "ten concurrent updates by swarmctl succeed" run_10_concurrent_updates
check "none of their changes is lost" \
	output_is 10 service_field web '.Spec.Labels | keys | map(select(startswith("update"))) | length'
check "a job runs to completion" \
	output_matches "job complete|3 out of 3 complete" docker_cli service create --name job \
	--mode replicated-job --replicas 3 busybox true
check "swarm-cronjob's calls work" python_client swarm_cronjob

echo "== a registry with a password"
start_private_registry $registry gordon horse
login() { docker_cli login -u gordon --password-stdin $registry <<<"$1"; }
build_and_push() { # VERSION
	printf 'FROM busybox\nLABEL v=%s\n' "$1" | docker_cli build -q -t $registry/app - &&
		docker_cli push $registry/app && docker_cli rmi $registry/app
}
check "'login' fails with a wrong password" within 60 fails_with "401|unauthorized" login mule
check "creating a service also fails with a wrong password" \
	output_is 401 http_status /services/create \
	-d "{\"TaskTemplate\":{\"ContainerSpec\":{\"Image\":\"$registry/app\"}}}" \
	-H "X-Registry-Auth: $(echo '{"username":"gordon","password":"mule"}' | base64 -w 0)"
check "no credentials were stored" output_is "" ctl n1 registry ls -q
check "'login' succeeds" login horse
check "'push' succeeds" build_and_push 1
DOCKER_CONFIG=$work_dir/no-login check "a build from a private base image fails without a login" \
	fails_with "401|unauthorized" via_node n2 docker_cli build - <<<"FROM $registry/app"
check "the same build succeeds with the client's credentials" via_node n2 docker_cli build - <<<"FROM $registry/app"
check "a worker pulls the private image" docker_cli service create "${fast_rollout_options[@]}" \
	--name app --with-registry-auth --constraint node.role==worker $registry/app sleep 100000
check "the cluster has stored exactly one registry login" \
	output_is $registry/app ctl n1 registry ls --format '{{.Name}}'
app_revision=$(service_field app .RevisionID) web_revision=$(service_field web .RevisionID)
# Shepherd is a tool that updates images automatically. It runs these commands for each service.
update_like_shepherd() {
	for s in app web; do
		docker_cli service update -q --detach=false --with-registry-auth \
			--image "$(image_of $s | cut -d @ -f 1)" $s || return
	done
}
check "a new image is pushed under the same tag" build_and_push 2
check "Shepherd's commands work" update_like_shepherd
check "the service with the new image is updated" output_differs "$app_revision" service_field app .RevisionID
check "the other service is unchanged" output_is "$web_revision" service_field web .RevisionID

echo "== the swarm's settings"
swarm_object_version() { api /swarm | jq .Version.Index; }
old_version=$(swarm_object_version)
set_history_limit() { # LIMIT [QUERY]: sends an update based on $old_version, and prints the HTTP status
	http_status "/swarm/update?version=$old_version${2-}" -d "{\"Orchestration\":{\"TaskHistoryRetentionLimit\":$1}}"
}
echo "correct horse battery" >"$work_dir/passphrase"
check "a backup is made" ctl n1 cluster backup --passphrase-file "$work_dir/passphrase" "$work_dir/backup"
check "the backup changes the version that GET /swarm reports" \
	within 60 output_differs "$old_version" swarm_object_version
check "an update that rotates the unlock key is refused, because autolock is off" \
	output_is 400 set_history_limit 6 '&rotateManagerUnlockKey=true'
check "an update based on the version from before the backup is still accepted" output_is 200 set_history_limit 7
check "a second update based on that version is refused, because a setting has now changed" \
	output_is 500 set_history_limit 8

echo "== nodes"
old_token=$(docker_cli swarm join-token -q worker)
check "'join-token --rotate' succeeds" docker_cli swarm join-token --rotate worker
check "the token has changed" output_differs "$old_token" ctl n1 join-token -q worker
check "enabling autolock prints the key" output_matches SWMKEY docker_cli swarm update --autolock
check "a fifth node joins" join_swarm n5 worker
check "the node is ready" within 120 node_is n5 ready
check "the node is drained" docker_cli node update --availability drain --label-add zone=a n5
check "swarmctl shows the node as drained" \
	output_is "n5 Drain" ctl n1 node ls -f node.label=zone=a --format '{{.Hostname}} {{.Availability}}'
check "the drain is reported as an event" \
	within 60 output_matches "node update .*availability.new=drain" docker_cli events --since 1h --until 0s -f node=n5
check "the node is promoted" docker_cli node promote n5
check "the node now answers requests about the cluster" \
	within 120 output_matches "reachable" via_node n5 docker_cli node inspect -f '{{.ManagerStatus.Reachability}}' self
check "the new manager's keys are encrypted" within 120 grep -q SWLOCK "/var/lib/swarm-lab/$LAB/n5/identity/disk-key"
"$lab_script" kill n5 all
"$lab_script" reboot n5
check "after a reboot the node is locked" within 120 fails_with "docker swarm unlock" via_node n5 docker_cli node ls
check "the unlock key unlocks the node" via_node n5 docker_cli swarm unlock < <(docker_cli swarm unlock-key -q)
check "the node answers requests about the cluster again" within 120 via_node n5 docker_cli node ls
check "the node is demoted" docker_cli node demote n5
check "the node leaves" within 120 via_node n5 docker_cli swarm leave
check "the node is removed" within 120 docker_cli node rm n5
"$lab_script" kill n4 all
check "a node goes down" within 120 node_is n4 down
check "'service logs' still succeeds" docker_cli service logs app
check_swarm_dockerd_never_crashed
finish_test
