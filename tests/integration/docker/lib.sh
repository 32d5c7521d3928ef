# Runs a real dockerd on lab nodes. Source it after tests/integration/lib.sh, and call `stop_docker` before `finish_test`.
# DOCKERD names another dockerd than the one on the PATH. On each node, the socket is /srv/docker.sock.
# shellcheck shell=bash
# shellcheck disable=SC2154 # the directories are set by tests/integration/lib.sh

# The "peer" group of packages includes Docker. Exit status 77 marks the test as skipped.
"$repo_dir/deploy/install-deps" build run lab peer || { echo "skipped: Docker can't be installed"; exit 77; }
registry=192.168.77.250:5000
state_dir=/var/lib/swarm-lab/$LAB
export DOCKER_CONFIG=$work_dir/docker-config

run_outside() { nsenter --net="/run/netns/swl-$LAB" "$@"; } # COMMAND...: runs the command outside both clusters
docker_root() { echo "$state_dir/docker/$1"; } # NODE: prints Docker's data-root, which is on the agent's mount
run_docker() { timeout 300 docker -H "unix://$state_dir/srv/$1/docker.sock" "${@:2}"; } # NODE ARGS...

start_docker() { # NODE [DAEMON-JSON]
	local dir=$run_dir/$1/docker
	mkdir -p "$dir" "$(docker_root "$1")"
	rm -f "$dir/pid" "$dir/exec/containerd/containerd.pid" # dockerd takes a killed process for alive until it is reaped
	echo "${2:-"{}"}" >"$dir/daemon.json"
	# As under systemd. If / is not shared, dockerd turns its data-root into a mount of its own.
	on_node "$1" mount --make-shared /
	on_node "$1" setsid -f "${DOCKERD:-dockerd}" --config-file "$dir/daemon.json" --data-root "$(docker_root "$1")" \
		--exec-root "$dir/exec" --pidfile "$dir/pid" -H unix:///srv/docker.sock \
		--insecure-registry "$registry" --registry-mirror "http://$registry" >>"$dir/log" 2>&1 </dev/null
	within 60 run_docker "$1" version || { tail "$dir/log"; return 1; }
}
signal_docker() { # NODE SIGNAL: sends dockerd the signal, and waits until it and its containerd have exited
	local pid containerd_pid
	containerd_pid=$(cat "$run_dir/$1/docker/exec/containerd/containerd.pid" 2>/dev/null) # the host may run one instead
	pid=$(cat "$run_dir/$1/docker/pid") && kill "-$2" "$pid" && within 60 process_has_exited "$pid" &&
		within 60 process_has_exited "${containerd_pid:-$pid}"
}
stop_docker() { # stops dockerd and its containers on all nodes
	local file node pids=()
	for file in "$run_dir"/n*/docker/pid; do
		grep -qsaF "$file" "/proc/$(cat "$file" 2>/dev/null)/cmdline" || continue
		node=${file#"$run_dir"/} node=${node%%/*}
		{
			run_docker "$node" swarm leave --force
			# shellcheck disable=SC2046
			run_docker "$node" rm -f $(run_docker "$node" ps -aq)
			signal_docker "$node" TERM
		} >/dev/null 2>&1 &
		pids+=($!)
	done
	[ ${#pids[@]} = 0 ] || wait "${pids[@]}"
}
trap 'stop_docker; clean_up' EXIT

docker_has_running_tasks() { # SERVICE COUNT: succeeds if that many tasks of the Docker service are running
	[ "$(run_docker n1 service ps "$1" --filter desired-state=running --format '{{.CurrentState}}' | grep -c ^Running)" = "$2" ]
}
