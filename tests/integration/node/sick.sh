#!/bin/bash
# Test: functional, 120 s: leader:disk_hangs only:disk_errors worker:images_errors
# Test sick_table: slow, 1500 s
# A table of parts that are alive, but don't work. Each case must heal, or be named by `status` and to a webhook. A deploy
# must still succeed, while a visitor and a writer keep going.
#
# Usage: sick.sh [VICTIM:FAULT...]    each case has a lab of its own, and JOBS (4) of them run at once
#   VICTIM is `only` (the only manager), `worker` (beside one manager) or `leader` (of three managers)
# shellcheck disable=SC2016,SC2317
set -uo pipefail
self=$(readlink -f "$0")

# FAULT ; victims ; what must be said, with @ for the victim. sick/faults.sh causes and repairs the faults.
# Only the disk, the manager and the image store keep anything that could go back in time. The image store hangs or is
# full when its disk is.
table='
disk_hangs     ; only worker leader ; @ cannot (write|store).*its disk hangs
disk_errors    ; only worker leader ; @ cannot (write|store).*read-only
disk_full      ; only worker leader ; the disk on node @ is full
disk_inodes    ; only worker leader ; the disk on node @ is full .out of inodes
disk_back      ; only worker leader ; -
manager_hangs  ; only leader        ; @ has .*manager
manager_errors ; only leader        ; @ .*Raft log is damaged
manager_full   ; only leader        ; @.*(manager|write)
manager_back   ; only leader        ; -
proxy_hangs    ; only leader        ; @ has .*proxy
proxy_errors   ; only leader        ; -
proxy_full     ; only leader        ; @ has .*proxy
overlay_hangs  ; only leader        ; @ is cut off.*4789
overlay_errors ; only leader        ; @ is cut off.*4789
images_errors  ; worker leader      ; @ has found damage in an image.*serve
images_index   ; worker leader      ; @ has .*index
images_back    ; worker leader      ; -
agent_hangs    ; worker leader      ; @ is down.*heartbeat
'
export TEST_TIER=${TEST_TIER:-functional}

if [ $# != 1 ]; then
	# shellcheck disable=SC2046
	[ $# -gt 0 ] || set -- $(awk -F ' *; *' '{ n = split($2, v, " "); for (i = 1; i <= n; i++) print v[i] ":" $1 }' <<<"$table")
	[ "$(id -u)" = 0 ] || { echo "skipped: not root"; exit 77; }
	printf '%s\n' "$@" | xargs -n 1 -P "${JOBS:-4}" --process-slot-var slot \
		bash -c 'set -o pipefail; LAB=${LAB:-sick}$slot "$0" "$1" 2>&1 | sed -u "s/^/$1: /"' "$self"
	exit
fi

LAB=${LAB:-sick}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$self")/../lib.sh"
# shellcheck source=tests/integration/node/sick/site.sh
. "$integration_dir/node/sick/site.sh"
# shellcheck source=tests/integration/node/sick/faults.sh
. "$integration_dir/node/sick/faults.sh"
role=${1%:*} fault=${1#*:} victim=n1 n_managers=1
cause=$(awk -F ' *; *' -v fault="$fault" '$1 == fault { print $3 }' <<<"$table")
[ -n "$cause" ] || die "unknown fault $fault"
[ "$role" != worker ] || victim=n3
[ "$role" != leader ] || n_managers=3
cause=${cause//@/$victim}

mount_disk
trap 'fsfreeze -u "$disk" 2>/dev/null; clean_up' EXIT
start_lab 3 $n_managers
[ "$role" != leader ] || check "the victim leads" output_is "$victim" current_leader n1
# A restored disk loses its own volumes by the operator's choice. volume_snapshot.sh is about those.
if [ "$fault" = disk_back ]; then open_site n2; else open_site "$victim"; fi
start_judges n2

echo "== $fault"
"break_$fault"
since=$SECONDS
if [ "$cause" = - ]; then
	check "the part works again" within 30 "${fault%_*}_works"
elif [ "$1" = only:manager_errors ]; then
	# No manager is left to know the webhook. Its silence is for the heartbeat URL to notice.
	check "status on the node names the cause" within 30 output_matches damaged not ctl n1 status
else
	check "status names the node and the cause" within 30 output_matches "$cause" status_text
	check "so does the webhook" within 10 grep -iE "$cause" posts
fi
echo "-- healed or named after $((SECONDS - since)) s"

case $1 in
only:disk_hangs | only:disk_errors | only:disk_full | only:disk_inodes)
	check "a change is refused for that reason" output_matches "n1.*disk|disk on node n1" not deploy 2 web
	;;
only:manager_errors) ;;
*)
	check "a deploy succeeds" deploy 2 web
	check "the new release is served" within 10 output_is 2 visit n2
	[[ $fault != @(proxy|manager)_* ]] || check "the part works again" within 30 "${fault%_*}_works"
	;;
esac

# A request can't be kept from a node that is cut off or loses power before anyone knows of that.
stop_visitor
[[ $fault == @(overlay_*|disk_back) ]] || check "no visit has failed" output_is 0 grep -c failed visits

echo "== the repair"
! declare -F "repair_$fault" >/dev/null || "repair_$fault"
check "the node takes tasks again" within 30 disk_works
check_writer n2
check "no healthy part was repaired" output_is "" grep -E '"agent","event":"(has |cannot write)' "$run_dir/n2/agent.log"
finish_test
