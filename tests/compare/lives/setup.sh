# Starts the engine on which lives/play.py plays generated lives, and exports the commands that it uses: $COMPOSE, $PUSH
# and $REBOOT. Sourced by tests/compare/run.
# shellcheck shell=bash
# shellcheck disable=SC2154 # the lower-case variables are set by tests/compare/run and tests/integration/lib.sh

# Releases 2 and 3 of the image have a VOLUME each. The user 70 owns /db, and everybody may write to /files.
push_witness_images() {
	local root=$work_dir/witness layout=$work_dir/images release volume
	mkdir -p "$root"/{data,db/data,files,runner}
	chown -R 70:70 "$root/db"
	chmod 777 "$root/files"
	musl-gcc -static -O1 -s -o "$root/witness" "$here/base/witness.c" && umoci init --layout "$layout" || return
	make_image "$layout" base "$root" --config.entrypoint /witness
	install /dev/stdin "$PUSH" <<-SH
		#!/bin/sh
		# RELEASE TAG
		exec nsenter --net=/run/netns/swl-$LAB skopeo copy -q --dest-tls-verify=false \\
			"oci:$layout:\$1" "docker://192.168.77.250:5000/witness:\$2"
	SH
	for release in 1: 2:/db/data 3:/db; do
		volume=${release#*:} release=${release%:*}
		umoci config --image "$layout:base" --tag "$release" --config.env "RELEASE=$release" \
			${volume:+--config.volume "$volume"} || return
	done
	# Labs share the registry's storage, and each push would give the tags another digest.
	for release in 1 2 3; do "$PUSH" $release "$LAB-$release" || return; done
}

# A reboot is a power cut, for Docker as for Swarm. The lab thaws and removes the cgroup that is named in the file `cgroup`.
# Without `dns`, Docker would fall back on public name servers.
write_docker_reboot() {
	local node_run_dir=$run_dir/n1/run
	cat >"$work_dir/daemon.json" <<-JSON
		{"insecure-registries": ["192.168.77.250:5000"], "cgroup-parent": "/swl-$LAB-docker", "dns": ["127.0.0.1"],
		 "default-address-pools": [{"base": "172.20.0.0/14", "size": 24}]}
	JSON
	install /dev/stdin "$REBOOT" <<-SH
		#!/bin/sh -e
		[ ! -e "$work_dir/docker.log" ] || "$lab_script" reboot n1
		echo "swl-$LAB-docker" >"$node_run_dir/cgroup"
		# The node gets a /run/containerd of its own, because the sockets there must not outlast the reboot.
		"$lab_script" exec n1 mount -t tmpfs -o X-mount.mkdir lab /run/containerd
		"$lab_script" exec n1 setsid $(command -v dockerd) --config-file "$work_dir/daemon.json" --data-root "$work_dir/docker" \\
			--exec-root "$node_run_dir/exec" --pidfile "$node_run_dir/docker.pid" -H "$DOCKER_HOST" \\
			>>"$work_dir/docker.log" 2>&1 </dev/null &
		timeout 170 sh -c 'until docker version >/dev/null 2>&1; do sleep 0.5; done' || { tail "$work_dir/docker.log"; exit 1; }
	SH
}

write_swarm_reboot() { # NODE...
	install /dev/stdin "$REBOOT" <<-SH
		#!/bin/sh -e
		"$lab_script" reboot $*
		timeout 170 sh -c 'until "$lab_script" ctl n1 node ls >/dev/null 2>&1; do sleep 0.5; done'
	SH
}

start_engine() { # OPTION...
	export PUSH=$work_dir/push REBOOT=$work_dir/reboot
	if $is_recording; then
		start_lab 1 1 --empty
		export DOCKER_HOST=unix://$work_dir/docker.sock COMPOSE=${COMPOSE:-$DOCKER_CONFIG/cli-plugins/docker-compose}
		write_docker_reboot
		check "Docker starts" "$REBOOT"
		docker version --format 'Docker {{.Server.Version}}' && $COMPOSE version
	elif [[ " $* " == *" --laptop "* ]]; then
		start_lab 3 1
		export COMPOSE="$lab_script laptop compose"
		write_swarm_reboot n1 n2 n3
	else
		start_lab 1 1
		ln -s "$(cat "$run_dir/bin")/swarmctl" "$work_dir/docker-compose"
		export COMPOSE="$lab_script exec n1 $work_dir/docker-compose" SWARM_RUN_DIR=$run_dir/n1/run
		write_swarm_reboot n1
	fi
}
