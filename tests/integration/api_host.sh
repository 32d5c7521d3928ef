#!/bin/bash
# Test: functional, 210 s
# Uses Docker's own clients to work with a host's containers and images: ps, exec, cp, build, run and docker-compose.
# Also tests misbehaving clients, and kills managers and the agent while clients are connected.
# Most helpers are in api/lib.sh.
set -uo pipefail
LAB=${LAB:-apihost}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
. "$integration_dir/api/lib.sh"

docker_in_terminal() { # SCRIPT ARG...
	timeout 300 /usr/bin/python3 "$integration_dir/drive_terminal.py" "$1" "$docker_path" "${@:2}"
}
faulty_client() { timeout 300 /usr/bin/python3 "$integration_dir/api/faults.py" "$@"; } # FUNCTION [ARG...]
container_state() { docker_cli inspect -f '{{.State.Status}}' "$1"; }
docker_in_background() { # FILE ARG...: sends docker's output to $work_dir/FILE, and leaves docker's pid in $!
	rm -f "$work_dir/$1" # so that a check can't match an earlier command's output
	"$docker_path" "${@:2}" >"$work_dir/$1" 2>&1 &
	background_pids+=($!)
}
# A script for drive_terminal.py: it resizes the terminal, waits until the shell sees the new size, and types "exit 3".
resize_script='expect / #
size 31 101
type until stty size | grep -q "^31 101"; do sleep 0.1; done; echo $((6 * 7))\n
expect_resize 42\r
type exit 3\n'

start_lab 4 3
echo "== tasks"
check "a network is created" docker_cli network create -d overlay net
check "a task starts on each node" ctl n1 service create -q --name web --mode global --network net --init \
	--mount "type=bind,source=$run_dir/{{.Node.Hostname}}/run/docker.sock,target=/docker.sock" \
	busybox sh -c 'seq 9; exec sleep 100000'
local_id=$(docker_cli ps -q) remote_id=$(via_node n4 docker_cli ps -q) # the IDs of the containers on n1 and n4
check "'ps' shows this node's containers" \
	output_matches '^[0-9a-f]{12} +busybox:latest +"sh -c .*Up .* web\.[0-9a-z]{13}\.' docker_cli ps
check "'ps' prints JSON" output_is "$local_id" jq -r .ID <(docker_cli ps --format '{{json .}}')
check "'ps' filters by label" output_is "$local_id" docker_cli ps -aq --filter label=com.docker.swarm.service.name=web
check "'ps' finds nothing when the label does not match" \
	output_is "" docker_cli ps -aq --filter label=com.docker.swarm.service.name=other
check "'exec' returns the command's status" exits_with 7 docker_cli exec "$local_id" sh -c 'exit 7'
check "'exec' keeps stdout and stderr separate" \
	output_is out sh -c "'$docker_path' exec $local_id sh -c 'echo out; echo err >&2' 2>/dev/null"
check "'exec' forwards a change of terminal size" \
	exits_with 3 docker_in_terminal "$resize_script" exec -it "$local_id" sh
check "'exec' accepts an empty string in Env" \
	output_is 201 http_status "/containers/$local_id/exec" -d '{"Cmd":["true"],"Env":[""]}'
check "'exec -d' succeeds" docker_cli exec -d "$local_id" touch /done
check "the background command ran" within 60 docker_cli exec "$local_id" test -e /done
check "'exec' reaches a container on another node" \
	output_is "$(via_node n4 docker_cli exec "$remote_id" hostname)" docker_cli exec "$remote_id" hostname
head -c 8M /dev/urandom >"$work_dir/big"
echoes_input_unchanged() { docker_cli "$@" <"$work_dir/big" | cmp - "$work_dir/big"; }
check "'exec' passes 8 MB of input through unchanged" echoes_input_unchanged exec -i "$remote_id" cat
check "'logs --tail' shows the last lines" within 60 output_is "5 6 7 8 9" sorted docker_cli logs --tail 5 "$local_id"
check "'logs -t' works for a container on another node" \
	output_matches '^20[-0-9]+T[:0-9]+\.[0-9]{9}Z 9$' docker_cli logs -t "$remote_id"
docker_in_background follow.out logs -f -t --tail 5 "$local_id"
check "'logs -f' shows the existing lines" within 60 output_is 5 count_lines cat "$work_dir/follow.out"
docker_cli exec "$local_id" sh -c 'echo later >/proc/1/fd/1'
check "'logs -f' shows new lines" within 60 grep -q 'Z later$' "$work_dir/follow.out"
kill $!
for c in "$local_id" "$remote_id"; do
	check "'cp' copies a file into $c" docker_cli cp "$work_dir/big" "$c:/tmp/copy"
	check "'cp' copies a directory back" docker_cli cp "$c:/tmp" "$work_dir/$c"
	check "the copy is identical" cmp "$work_dir/big" "$work_dir/$c/copy"
done
check "'cp' of a missing file fails" fails_with "could not find|no such" docker_cli cp "$local_id:/nothing" "$work_dir/"
check "'top' lists the process" output_matches " sleep 100000" docker_cli top "$local_id"
check "'stats' shows CPU and memory usage" \
	output_matches '% [0-9.]+[kM]iB / [0-9.]+[MGT]iB' docker_cli stats --no-stream --format '{{.CPUPerc}} {{.MemUsage}}'
check "the API calls made by ctop and lazydocker work" python_client ctop web
# via_mounted_socket NODE ID COMMAND...: runs the command against the docker.sock that is mounted in the container.
via_mounted_socket() {
	DOCKER_HOST=unix:///proc/$(via_node "$1" docker_cli inspect -f '{{.State.Pid}}' "$2")/root/docker.sock "${@:3}"
}
check "a task on a worker can look up its own container through its mounted socket" \
	output_is web \
	via_mounted_socket n4 "$remote_id" python_client portainer_agent "$(docker_cli exec "$remote_id" hostname)"
event_actions() { docker_cli events --since 1h --until 0s -f "container=$1" --format '{{.Action}}' | grep -v ^exec_ | xargs; }
check "'stop' succeeds" docker_cli stop "$local_id"
check "the task restarts" within 120 output_is "create start kill die stop start" event_actions "$local_id"
check "'rm' refuses to remove a task's container, and suggests an alternative" \
	fails_with "service update --force" docker_cli rm -f "$local_id"

echo "== images"
check "'pull' downloads the image" output_matches "Downloaded newer image for nginx" docker_cli pull nginx
check "pulling a missing image gives 404" \
	output_is 404 http_status '/images/create?fromImage=192.168.77.250:5000/nothing' -X POST
check "'pull' shows its progress" output_matches "nginx.*: Pull complete" via_node n2 docker_cli pull nginx
index=sha256:$(skopeo inspect --raw "oci:$repo_dir/build/lab-images:nginx" | sha256sum | cut -c-64)
check "'pull' prints the digest that the tag has in the registry" output_matches "^Digest: $index" docker_cli pull nginx
check "RepoDigests has that digest" output_is "[nginx@$index]" docker_cli image inspect -f '{{.RepoDigests}}' nginx
check "a missing file is named, and no directory is made for it" \
	fails_with "source $work_dir/none does not exist" docker_cli run --rm -v "$work_dir/none:/etc/group" nginx true
mkdir "$work_dir/none"
check "such a directory is explained" \
	fails_with "none is an empty directory" docker_cli run --rm -v "$work_dir/none:/etc/group" nginx true
created=$(date +%s -d "$(docker_cli image inspect -f '{{.Created}}' nginx)")
check "a pulled image is as old as it says" \
	output_matches '^nginx$' docker_cli images -f "until=$((created + 1))" --format '{{.Repository}}'
check "'docker tag' succeeds" docker_cli tag nginx mine:1
check "'docker images' lists the new tag" output_is mine:1 docker_cli images --format '{{.Repository}}:{{.Tag}}' 'mi*'
check "'save' succeeds" docker_cli save -o "$work_dir/mine.tar" mine:1
check "'rmi' removes the tag" output_matches "Untagged: mine:1" docker_cli rmi mine:1
check "'load' names only what the archive has" output_is "Loaded image: mine:1" docker_cli load -i "$work_dir/mine.tar"
check "'rmi' removes the tag again" docker_cli rmi mine:1
check "'load' works on a worker" \
	output_matches "Loaded image: mine:1" via_node n4 docker_cli load -i "$work_dir/mine.tar"
images_before=$(ctl n4 image ls -q)
check "'docker builder prune' succeeds" via_node n4 docker_cli builder prune -af
check "'swarmctl builder prune' succeeds" ctl n4 builder prune -af
check "neither command removed an image" output_is "$images_before" ctl n4 image ls -q
check "'image prune' keeps recent images" \
	output_lacks deleted via_node n4 docker_cli image prune -af --filter until=24h
check "'image prune' deletes only the unused image" \
	output_is 1 grep -c '^deleted' < <(via_node n4 docker_cli image prune -af)
check "'system df' counts the images" output_matches '^Images +2 +1 ' docker_cli system df
check "a container writes to itself, and to a volume" docker_cli run --name filler -v filled:/v busybox \
	sh -c 'head -c 6000000 /dev/zero >/x; head -c 3000000 /dev/zero >/v/x'
check "'system df -v' has the size of the first" output_matches ' 6MB .* filler$' docker_cli system df -v
check "and of the second" output_matches '^filled +1 +3[.0-9]*MB' docker_cli system df -v
check "the container is removed" docker_cli rm filler
check "and the volume" within 10 docker_cli volume rm filled
mkdir "$work_dir/app"
echo hello >"$work_dir/app/text"
printf 'FROM busybox\nARG WHO\nCOPY text /\nRUN echo "made for $WHO"\nCMD ["cat", "/text"]\n' \
	>"$work_dir/app/Dockerfile"
touch -d 2026-01-01 "$work_dir/app/"*
check "'build' uses the build argument" \
	output_matches "made for you" docker_cli build --build-arg WHO=you "$work_dir/app"
check "'build' accepts a tag" docker_cli build -t app --iidfile "$work_dir/iid" "$work_dir/app"
check "swarmctl builds the same image" output_is "$(cat "$work_dir/iid")" ctl n1 image build -q "$work_dir/app"
check "docker-py builds the same image" output_is "$(cat "$work_dir/iid")" python_client build_image "$work_dir/app"
check "'docker history' lists the steps" output_matches "COPY text" docker_cli history app
check "a failed build is reported" fails_with "exit|code" docker_cli build - <<<$'FROM busybox\nRUN exit 3'

echo "== run"
check "'run' prints the output" output_is hello docker_cli run --rm app
check "'run' returns the exit status" exits_with 42 docker_cli run --rm busybox sh -c 'exit 42'
check "'run' passes input through unchanged" echoes_input_unchanged run -i --rm busybox cat
check "'run' forwards a change of terminal size" \
	exits_with 3 docker_in_terminal "$resize_script" run -it --rm busybox sh
check "a missing command gives exit status 127" exits_with 127 docker_cli run --rm busybox nothing
check "--privileged is refused, because the node does not allow it" \
	fails_with 'add "allow = privileged" to .*agent.conf' docker_cli run --rm --privileged busybox true
check "a network that is not attachable is refused" fails_with attachable docker_cli run --rm --network net busybox true
# Internally, each standalone container is a service.
check "these 'docker run' commands leave no service behind" \
	within 120 output_is web ctl n1 service ls --format '{{.Name}}'
check "a server with a published port is started" docker_cli run -d -p 0:80 -v files:/files --name w.1 nginx
server_answers() {
	output_matches "Welcome" outside_cluster curl -s -m 20 "192.168.77.1:$(docker_cli port w.1 80 | cut -d : -f 2)"
}
check "the server answers" within 60 server_answers
check "'service ls' does not list the standalone container" output_is web docker_cli service ls --format '{{.Name}}'
check "another container can't take its name" fails_with "already in use" docker_cli create --name w.1 busybox
check "its volume can't be removed while in use" fails_with "in use" docker_cli volume rm files
check "a file is created in the container" docker_cli exec w.1 touch /kept
check "'stop' succeeds" docker_cli stop w.1
check "the container has exited" output_is exited container_state w.1
check "'cp' from the stopped container succeeds" docker_cli cp w.1:/kept "$work_dir/"
check "a second stop gives 304 (not modified)" output_is 304 http_status /containers/w.1/stop -X POST
check "a container with --restart=always is started" \
	docker_cli run -d --restart always --name always busybox sleep 100000
"$lab_script" kill n1 agent
"$lab_script" start n1
check "after the agent has been killed and restarted, a mounted socket still works" \
	within 60 output_is OK via_mounted_socket n1 "$local_id" api /_ping
check "the stopped container is still stopped" output_is exited container_state w.1
"$lab_script" kill n1 all
check "the node is marked as down" within 120 node_is n1 down n2
"$lab_script" reboot n1
check "after a reboot, the container with --restart=always runs again" within 120 docker_cli exec always true
check "the node is ready" within 120 node_is n1 ready
check "the stopped container can be started" docker_cli start w.1
check "'restart' succeeds" docker_cli restart w.1
check "the file created earlier is still in the container" docker_cli exec w.1 test -e /kept
check "the server answers again" within 60 server_answers
check "'rm' refuses to remove a running container" fails_with "is running" docker_cli rm w.1
check "'rm -f' removes running containers" docker_cli rm -f w.1 always
check "'volume rm' succeeds" docker_cli volume rm files
check "a container with a health check is started" docker_cli run -d --name monitored --health-cmd 'test -e /healthy' \
	--health-interval 1s --health-retries 1 busybox sleep 100000
check "a failing health check is reported, but does not stop the container" \
	within 120 output_matches '^Up .*\(unhealthy\)' docker_cli ps -f name=monitored --format '{{.Status}}'
check "the health check keeps running" \
	within 120 output_matches '^([3-9]|[0-9]{2,})$' docker_cli inspect -f '{{.State.Health.FailingStreak}}' monitored
docker_cli exec monitored touch /healthy
check "the container becomes healthy again" \
	within 120 output_is monitored docker_cli ps -f health=healthy --format '{{.Names}}'
check "'kill' succeeds" docker_cli kill monitored
check "'docker wait' prints the exit status" output_is 137 docker_cli wait monitored
check "'system prune' removes the stopped container" \
	output_matches "$(docker_cli inspect -f '{{.Id}}' monitored)" docker_cli system prune -f
check "the API calls made by Testcontainers work" python_client testcontainers
cat >"$work_dir/compose.yml" <<'YML'
services:
  server: { image: nginx, volumes: ["cache:/cache"] }
  client: { image: busybox, command: sh -c 'until wget -qO- server; do sleep 0.2; done', depends_on: [server] }
volumes: { cache: {} }
YML
compose() { COMPOSE_HTTP_TIMEOUT=200 timeout 300 /usr/bin/docker-compose -f "$work_dir/compose.yml" -p c "$@"; }
check "'docker-compose up' succeeds" compose up -d
check "one service finds the other by name" output_is 0 docker_cli wait c_client_1
check "'docker-compose ps' lists the server" output_matches "c_server_1 .* Up" compose ps
check "'docker-compose logs' shows the client's output" output_matches "client_1 .*Welcome" compose logs
check "'docker-compose down' succeeds" compose down -v
check "nothing is left behind" output_is "" echo \
	"$(docker_cli ps -aq -f is-task=false)$(docker_cli network ls -q -f name=^c_)$(docker_cli volume ls -q)"

echo "== bad requests"
while read -r code method path body; do
	check "$code for $method $path $body" \
		output_matches "^\{\"message\":\".+\"\} $code application/json\$" xargs -d '\n' \
		< <(api "$path" -g -X "$method" ${body:+-d "$body"} -w '%{http_code} %{content_type}')
done <<'TXT'
404 GET /nothing
404 PUT /services
400 GET /v1.12/services
404 GET /services/nothing
404 GET /containers/%ff/json
404 POST /exec/nothing/start
400 GET /services?filters={"color":["red"]}
400 GET /tasks?filters=[
400 GET /events?since=yesterday
400 POST /services/create []
400 POST /services/create {"Name":
400 POST /services/create {"TaskTemplate":{"ContainerSpec":{"Image":7}}}
409 POST /services/create {"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"busybox"}}}
400 POST /services/web/update {}
400 POST /nodes/n2/update?version=1 {}
400 POST /secrets/create {"Name":"s","Data":"?"}
400 POST /containers/create {"Image":"busybox","HostConfig":{"Binds":"/"}}
400 POST /build not-an-archive
403 DELETE /networks/bridge
404 POST /containers/nothing/pause
404 POST /containers/nothing/rename?name=other
404 POST /networks/net/connect {"Container":"nothing"}
400 POST /containers/web/wait?condition=never
404 GET /images/sha256:..%2f..%2fidentity/json
400 POST /containers/create {"Image":"busybox","HostConfig":{"VolumesFrom":["nothing"]}}
501 POST /containers/create {"Image":"busybox","HostConfig":{"Links":["a"]}}
503 POST /swarm/init {}
TXT
check "truncated, malformed and oversized requests are refused" faulty_client send_bad_requests
check "the bad requests have changed nothing" within 60 output_is web ctl n1 service ls --format '{{.Name}}'
check "the full-access socket allows only 4,000 connections" \
	via_node n3 faulty_client open_too_many_connections 4000
check "and so does the read-only socket" \
	via_node n2 via_read_only_socket faulty_client open_too_many_connections 4000
check "connections are accepted again afterward" within 60 output_is OK via_node n3 api /_ping
check "a filter with too many patterns is refused" \
	output_matches "at most 32" \
	via_read_only_socket api "/networks?filters=$(jq -rn '{name: [range(33) | tostring]} | tojson | @uri')"
check "large services are created" python_client create_large_services
check "if read-only clients request large lists and never read them, further requests are refused" \
	via_read_only_socket faulty_client leave_large_responses_unread /services
check "requests are accepted again once those clients hang up" \
	within 60 output_is 200 via_read_only_socket http_status /services
check "the large services are removed" ctl n1 service rm heavy{0..19} # named by create_large_services

echo "== clients hang up"
sleep_seconds=9$$9 # contains our pid, to distinguish our sleep processes from those of other tests
sleep_is_running() { pgrep -fx "sleep $sleep_seconds"; }
docker_in_background exec.out exec "$remote_id" sleep $sleep_seconds
check "an exec is running" within 120 sleep_is_running
kill -9 $!
check "killing the client ends the command" within 120 exits_with 1 sleep_is_running
printf 'FROM busybox\nRUN ["sleep", "%s"]\n' $sleep_seconds >"$work_dir/app/Dockerfile"
docker_in_background build.out build "$work_dir/app"
check "a build step is running" within 120 sleep_is_running
kill -9 $!
check "killing the client ends the step" within 120 exits_with 1 sleep_is_running
check "the build context is removed" within 120 output_is "" ls -A "/var/lib/swarm-lab/$LAB/n1/docker-builds"
count_open_logs() { find "/proc/$(cat "$run_dir/n4/agent.pid")/fd" -lname '*/log/log' | wc -l; }
docker_in_background log.out logs -f "$remote_id"
check "a log is being followed" within 120 output_is 1 count_open_logs
kill -9 $!
check "killing the client closes the log file" within 120 output_is 0 count_open_logs

echo "== the leader dies"
within 120 output_matches n current_leader # wait until there is a leader; every node's name starts with n
leader_node=$(current_leader)
export DOCKER_HOST=unix://$run_dir/$leader_node/run/docker.sock
docker_in_background events.out events --since 1h -f type=config --format '{{.Actor.Attributes.name}}'
docker_in_background log.out service logs -f web
log_pid=$!
docker_in_background exec.out exec "$remote_id" sleep $sleep_seconds
exec_pid=$!
check "a config is created" docker_cli config create before "$work_dir/app/text"
check "an event stream is open" within 120 grep -q before "$work_dir/events.out"
check "a log stream is open" within 120 test -s "$work_dir/log.out"
check "an exec is running" within 120 sleep_is_running
kill -STOP "$(cat "$run_dir/$leader_node/run/manager.pid")"
docker_in_background list.out service ls
list_pid=$!
docker_in_background secret.out secret create during "$work_dir/app/text"
secret_pid=$!
docker_in_background copy.out cp "$remote_id:/tmp/copy" "$work_dir/interrupted_copy"
copy_pid=$!
check "the node still answers local requests while its manager is paused" docker_cli ps
"$lab_script" kill "$leader_node" manager
check "'service ls' is retried, and succeeds" wait $list_pid
if wait $secret_pid; then
	check "the secret exists if 'secret create' reported success" docker_cli secret inspect during
else
	check "an interrupted 'secret create' reports an error" \
		grep "Error response from daemon" "$work_dir/secret.out"
fi
if wait $copy_pid; then
	check "the copy is complete if 'cp' reported success" cmp "$work_dir/big" "$work_dir/interrupted_copy"
else
	check "an interrupted copy reports an error" test -s "$work_dir/copy.out"
fi
for pid_name in log_pid exec_pid; do
	check "the ${pid_name%_pid} stream ends" within 120 process_has_exited "${!pid_name}"
	check "the stream's client exits with an error" exits_with 1 wait "${!pid_name}"
done
check "another config is created" within 120 docker_cli config create after "$work_dir/app/text"
check "the event stream continues without duplicates" \
	within 120 output_is "before after" xargs -a "$work_dir/events.out"

echo "== swarm-dockerd exits"
check_swarm_dockerd_never_crashed
kill -9 "$(swarm_dockerd_pid n4)"
check "if swarm-dockerd is killed, the next client starts it again" within 60 output_is OK via_node n4 api /_ping
run_idle_dockerd() { # SECONDS: exits with 124 if swarm-dockerd is still running after that time
	timeout "$1" /usr/bin/python3 "$integration_dir/api/faults.py" run_with_sockets "$work_dir/idle$1" \
		"$(cat "$run_dir/bin")/swarm-dockerd" --run-dir "$run_dir/n4/run" --state-dir "$work_dir" --idle 10ms
}
check "swarm-dockerd keeps running while docker.sock is mounted in a container" exits_with 124 run_idle_dockerd 2
check "the service is removed" ctl n1 service rm web
check "with no socket mounted, swarm-dockerd exits when it is idle" run_idle_dockerd 120
finish_test
