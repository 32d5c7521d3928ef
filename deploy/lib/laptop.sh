# `lab laptop`: swarmctl on an operator's own machine. Sourced by deploy/lab.
# shellcheck shell=bash
# shellcheck disable=SC2154 # run_dir and switch_ns are set by deploy/lab

# issue_laptop_context FILE: asks each node in turn, because some may be down or may be workers.
issue_laptop_context() {
	local node problem="lab $LAB has no nodes"
	for node in $(nodes); do
		problem=$(ctl "$node" --context "" operator create laptop -o "$1" 2>&1 </dev/null) && return
	done
	die "no manager issued a context for the laptop: $problem"
}

# laptop ARGS...: the laptop sees this host's files under /srv/laptop, and its working and home directories are there.
# Each node has its own /srv, so the paths that ./data and ~/data expand to hold none of the laptop's files on a node.
# LAB_CONTEXT selects another context than the full operator's.
laptop() {
	local dir=$run_dir/laptop program
	local context=$dir/swarm/contexts/lab.ctx
	[ -e "$run_dir/bin" ] || die "lab $LAB is not up"
	mkdir -p "$dir/srv/laptop" "${context%/*}"
	{
		flock -w 300 9 || die "another command is still setting up the laptop"
		[ -e "$context" ] || issue_laptop_context "$context"
		program=/srv/laptop$(readlink -f "$(bin_dir laptop)/swarmctl")
		if [ "$1" = docker-compose ]; then
			ln -sfn "$program" "$dir/srv/docker-compose"
			program=/srv/docker-compose
			shift
		fi
	} 9<"$dir"
	# shellcheck disable=SC2016 # the inner shell expands its own arguments
	XDG_CONFIG_HOME=$dir SWARM_CONTEXT=${LAB_CONTEXT:-lab} HOME=/srv/laptop${HOME:-/root} \
		exec nsenter --net="/run/netns/$switch_ns" unshare --mount --propagation slave sh -ec '
			mount --rbind / "$1/laptop"
			mount --rbind "$1" /srv
			cd "/srv/laptop$2"
			shift 2
			exec "$@"' laptop "$dir/srv" "$(pwd -P)" "$program" "$@"
}
