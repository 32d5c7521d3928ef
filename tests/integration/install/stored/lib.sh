# What `make-archive` and stored_data.sh share. An archive of tests/data/stored has:
#   n1/          the node's state directory, as a power failure left it
#   vault/       the repository of its backup target, which the node has at /srv/vault
#   backup       a `cluster backup`
#   passphrase   that of the last two
#   config/      a client's settings, with the context "ann"
#   projects/    a folder for each release's project, with the arguments that deployed it in `deploy`
#   found        a line "KIND ID NAME" for each object that must be found
#   date         when the archive was made, in seconds
# The last five are in $archive. Old releases lack the vault and the backup.
# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # shared with ../../lib.sh, and with the scripts that source this

archives_dir=$repo_dir/tests/data/stored
archive=$work_dir/archive
node_dir=/var/lib/swarm-lab/$LAB/n1 srv_dir=/var/lib/swarm-lab/$LAB/srv/n1
clock=() # variables that set the date for swarmctl

# The image has no program, so that the archives hold nobody else's files. Its containers mount this folder at /bin.
supply_tools() {
	mkdir -p "$srv_dir/tools" && cp /bin/busybox "$srv_dir/tools" || return
	for name in sh cat wc httpd true; do ln -sf busybox "$srv_dir/tools/$name"; done
}

# as_ann FOLDER ARGS...: runs swarmctl through the context. It has the projects under /mnt, where the node sees nothing.
as_ann() {
	local bin
	read -r bin 2>/dev/null <"$run_dir/n1/bin" || read -r bin <"$run_dir/bin"
	# shellcheck disable=SC2016 # the inner shell expands its own arguments
	on_node n1 unshare --mount sh -ec 'mount --bind "$1" /mnt; cd "/mnt/$2"; shift 2; exec "$@"' - "$archive/projects" "$1" \
		timeout 300 env "${clock[@]}" XDG_CONFIG_HOME="$archive/config" "$bin/swarmctl" --context ann "${@:2}"
}
ann() { as_ann . "$@"; }
deploy_project() { # NAME [OPTION...]
	local arguments
	read -ra arguments <"$archive/projects/$1/deploy" && as_ann "$1" "${arguments[@]}" "${@:2}"
}

list_objects() { # CLIENT...
	local kind
	for kind in service network secret config; do "$@" "$kind" ls --format "$kind {{.ID}} {{.Name}}" || return; done
}
