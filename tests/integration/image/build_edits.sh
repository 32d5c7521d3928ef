#!/bin/bash
# Test: functional, 30 s
# Test build_edits_200: slow, 200 s: 200 2
# Usage: build_edits.sh [EDITS [SEED]]. After each random edit, a cached build must equal one without the cache.
set -uo pipefail
LAB=${LAB:-bedits${2-}}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$repo_dir/deploy/lib/images.sh"

make_base_rootfs "$work_dir/root"
start_lab 2 1
for node in n1 n2; do
	check "$node has a base image" ctl $node image build -q -t base -f - "$work_dir/root" <<<$'FROM scratch\nCOPY . /'
done
check "no build is stale" env PATH="$(<"$run_dir/bin"):$PATH" \
	python3 -B "$repo_dir/tests/compare/edits.py" "$work_dir/project" "${1-20}" "${2-1}" "$run_dir"/n{1,2}/run
cat "$work_dir/out"
finish_test
