# Starts the engine on which replies/play.py makes its calls, and pushes two images. Sourced by tests/compare/run.
# shellcheck shell=bash
# shellcheck disable=SC2154 # the lower-case variables are set by tests/compare/run and tests/integration/lib.sh

# shellcheck source=tests/compare/lives/setup.sh
. "$here/lives/setup.sh"

# "plain" has only a command. "rich" has every setting that a container can inherit.
push_reply_images() {
	local root=$work_dir/root layout=$work_dir/images name
	mkdir -p "$root"/{bin,etc,srv,store,tmp}
	install /bin/busybox "$root/bin"
	for name in sh sleep true; do ln -s busybox "$root/bin/$name"; done
	install "$here/replies/app" "$root/bin"
	echo 'db:x:70:70::/:/bin/sh' >"$root/etc/passwd"
	umoci init --layout "$layout" && make_image "$layout" plain "$root" --config.cmd /bin/app --config.cmd stay || return
	umoci config --image "$layout:plain" --tag rich --config.entrypoint /bin/app --config.cmd stay --config.user 70 \
		--config.env PATH=/bin --config.env MODE=image --config.workingdir /srv --config.volume /store \
		--config.exposedports 8000/tcp --config.exposedports 53/udp --config.label maker=image --config.stopsignal SIGINT || return
	# Labs share the registry's storage, so each has a tag of its own.
	for name in plain rich; do
		nsenter --net="/run/netns/swl-$LAB" skopeo copy -q --dest-tls-verify=false "oci:$layout:$name" \
			"docker://192.168.77.250:5000/$name:$LAB" || return
	done
}

start_engine_for_replies() { # OPTION...
	start_engine "$@"
	if $is_recording; then
		check "Docker is in swarm mode" docker swarm init --advertise-addr 192.168.77.1
	else
		COMPOSE="$(cat "$run_dir/bin")/swarmctl compose"
		export DOCKER_HOST=unix://$run_dir/n1/run/docker.sock
	fi
	check "the images are pushed" push_reply_images
}
