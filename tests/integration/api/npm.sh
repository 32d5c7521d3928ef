#!/bin/bash
# Tests the Docker API with two npm packages: dockerode and Testcontainers.
set -uo pipefail
LAB=${LAB:-apin}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$here/api/lib.sh"
modules=$top/build/npm
[ -d "$modules/node_modules/testcontainers" ] ||
	npm install --silent --ignore-scripts --prefix "$modules" dockerode@5 testcontainers@10 ||
	{ echo "skipped: npm can't install the packages"; exit 77; }
export NODE_PATH=$modules/node_modules TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_HOST_OVERRIDE=192.168.77.1

start 4 3
for name in dockerode testcontainers; do check $name outside timeout 300 node "$here/api/npm.js" $name; done
never_crashed
finish
