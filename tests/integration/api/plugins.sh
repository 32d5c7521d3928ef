# Current versions of Compose and buildx, which Debian 12 lacks. They are taken from the PATH, or from build/tools:
#
#   micromamba create -p build/tools -c conda-forge docker-compose docker-buildx
# shellcheck shell=bash

# Makes them plugins of the docker CLI, in $DOCKER_CONFIG. Fails if one is missing.
link_docker_plugins() {
	local dir=$DOCKER_CONFIG/cli-plugins compose buildx
	compose=$(PATH=${repo_dir:?}/build/tools/bin:$PATH command -v docker-compose) &&
		buildx=$(PATH=$repo_dir/build/tools/bin:$PATH command -v docker-buildx) || return
	mkdir -p "$dir"
	ln -s "$compose" "$dir/docker-compose"
	# conda-forge's buildx calls itself v0.0.0, which Compose refuses as too old.
	install /dev/stdin "$dir/docker-buildx" <<-SH
		#!/bin/sh
		[ "\$1" = docker-cli-plugin-metadata ] || exec ${buildx@Q} "\$@"
		${buildx@Q} "\$@" | sed 's/v0.0.0[^"]*/v0.17.0/'
	SH
}
