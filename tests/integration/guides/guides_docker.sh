#!/bin/bash
# Test: slow, 60 s
# Follows docs/guides/from-docker.md, on a server with a real Docker.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-guidedoc}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
# shellcheck source=tests/integration/adopt/lib.sh
. "$integration_dir/adopt/lib.sh"
# shellcheck source=tests/integration/guides/lib.sh
. "$integration_dir/guides/lib.sh"

start_in_docker() { # HEADING
	[ "$1" = "Move the project" ] || return 0
	install -D -m 644 compose.yaml "$(project_dir n1 shop)/compose.yml"
	require "Compose starts the project" compose n1 shop up -d
	require "it gets a file" compose n1 shop exec -T app sh -c 'echo Docker >/data/origin'
}

start_lab 1 1
require "dockerd starts" start_dockers n1
mkdir "$work_dir/shop" && cd "$work_dir/shop" || exit 1
follow_guide "$repo_dir/docs/guides/from-docker.md" start_in_docker
check "the file has come along" output_is Docker ctl n1 exec shop_app cat /data/origin
check "Docker has no container left" output_is "" docker_containers n1 shop -a
stop_docker
finish_test
