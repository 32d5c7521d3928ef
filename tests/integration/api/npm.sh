#!/bin/bash
# Tests the Docker API with two npm packages: dockerode and Testcontainers.
set -uo pipefail
LAB=${LAB:-npm}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$integration_dir/api/lib.sh"
npm_prefix=$repo_dir/build/npm
[ -d "$npm_prefix/node_modules/testcontainers" ] ||
	npm install --silent --ignore-scripts --prefix "$npm_prefix" dockerode@5 testcontainers@10 ||
	{ echo "skipped: npm can't install the packages"; exit 77; }
export NODE_PATH=$npm_prefix/node_modules TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=192.168.77.1

start_lab 4 3
for package in dockerode testcontainers; do
	check "$package works" outside_cluster timeout 300 node "$integration_dir/api/npm.js" $package
done
check_swarm_dockerd_never_crashed
finish_test
