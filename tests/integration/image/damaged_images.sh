#!/bin/bash
# Test: functional, 30 s
# Damaged layers and a damaged index are replaced, while a container goes on running.
# shellcheck disable=SC2317
set -uo pipefail
LAB=${LAB:-dmgimg}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"

app=192.168.77.250:5000/app:1 only=192.168.77.250:5000/only:1 # the lab's registry, which has neither
store=/var/lib/swarm-lab/$LAB/n2/images
read_in_task() { ctl n1 exec app cat "$1"; }
count_copies() { find "$store/l" -name note | wc -l; }
count_after_pruning() { ctl n2 image prune -f >/dev/null && count_copies; }
mkdir "$work_dir/app"
printf 'FROM busybox\nRUN echo good | tee /note /second /third\n' >"$work_dir/app/Dockerfile"

start_lab 2 1
check "an image is built" ctl n1 image build -q --on n1 -t "$app" "$work_dir/app"
check "it runs on another node" ctl n1 service create -q --name app --constraint node.hostname==n2 --init "$app" sleep 10000
check "a pull finds nothing wrong with the original" within 10 ctl n1 image pull "$app"
containers=$(list_containers n2)

echo "== layers"
echo evil | tee "$store"/l/*/note >/dev/null
check "a pull succeeds" ctl n2 image pull "$app"
check "and has repaired the layer" output_is good cat "$store"/l/*/note
check "the task still has its files" output_is good read_in_task /second
check "status names only that node" within 10 output_matches "n2 has found damage in an image$" ctl n1 status

echo "== the index"
"$lab_script" kill n2 agent
rm "$store"/images.db*
seq 9999 >"$store/images.db"
"$lab_script" start n2
check "status names it" within 20 output_matches "n2 has found its index of images damaged" ctl n1 status
check "it is set aside" output_is 9999 tail -n 1 "$store/images.db.damaged"
check "the image is fetched again" ctl n2 image pull "$app"
check "a prune leaves the old layers" output_is 2 count_after_pruning
check "the task still has its files" output_is good read_in_task /third
check "and has never stopped" output_is "$containers" list_containers n2
check "it is replaced" ctl n1 service update -q --force app
check "then the old layers go" within 20 output_is 1 count_after_pruning

echo "== an only copy"
printf 'FROM busybox\nRUN echo good | tee /lost /kept\n' >"$work_dir/app/Dockerfile"
check "an image is built" ctl n1 image build -q --on n2 -t "$only" "$work_dir/app"
rm "$store"/l/*/lost
check "a pull says what is wrong" output_matches "is damaged: /lost: No such file.*no other copy" not ctl n2 image pull "$only"
check "the rest stays" output_is good cat "$store"/l/*/kept
check "another build does not use the cached layer" output_lacks "CACHED" ctl n1 image build --on n2 -t "$only" "$work_dir/app"
check "so the image is whole" output_matches good ctl n1 run --rm --constraint node.hostname==n2 "$only" cat /lost

finish_test
