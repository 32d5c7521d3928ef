#!/bin/bash
# Measures `service logs --grep` against grep, on MB (default 1000) megabytes of kept logs on one node.
set -uo pipefail
LAB=${LAB:-blogs}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(dirname "$(readlink -f "$0")")")/integration/lib.sh"
export LC_ALL=C
SWARM_AGENT_OPTIONS="--log-max-size 100g" start_lab 1 1
state_dir=/var/lib/swarm-lab/$LAB/n1
logs_dir=$state_dir/logs/web@

# Ten tasks, one after another, with files of 10 MB. One line in 100,000 matches.
python3 - "$state_dir/new" "${MB:-1000}" <<'PY'
import os, random, sys, time
n_files, start = int(sys.argv[2]) // 100, int(time.time()) - 86400
words = "orders users cart search images checkout session health products reviews".split()
texts = [f'10.0.{random.randrange(256)}.{random.randrange(256)} "GET /api/{random.choice(words)}/{random.randrange(10**6)}'
         f' HTTP/1.1" 200 {random.randrange(10**5)} request={random.getrandbits(64):016x}' for _ in range(1000)]
n = 0
for task in range(1, 11):
    os.makedirs(f"{sys.argv[1]}/{task:013}.1")
    for index in reversed(range(n_files)):
        with open(f"{sys.argv[1]}/{task:013}.1/log" + (f".{index}" if index else ""), "w") as f:
            while f.tell() < 10**7:
                n += 1
                stamp = time.strftime("%FT%T", time.gmtime(start + n))
                f.write("".join(f"{stamp}.{i:03}000000Z stdout F {text}\n" for i, text in enumerate(texts)))
                if n % 100 == 0:
                    f.write(f"{stamp}.999900000Z stdout F upstream: connection refused\n")
PY
mkdir -p "${logs_dir%/*}" && mv "$state_dir/new" "$logs_dir" # the agent would sweep a log that is half there
sync

best_of_three() { # COMMAND...: prints the shortest time in ms, and the number of lines
	local start ms best=
	for _ in 1 2 3; do
		start=${EPOCHREALTIME/[.,]/}
		"$@" >"$work_dir/out" || die "$* failed"
		ms=$(((${EPOCHREALTIME/[.,]/} - start) / 1000))
		[ "${best:-$ms}" -lt $ms ] || best=$ms
	done
	echo "$best $(wc -l <"$work_dir/out")"
}
compare() { # TITLE "GREP-OPTIONS" SWARMCTL-OPTION...
	local grep_ms grep_lines ms lines
	read -r grep_ms grep_lines < <(best_of_three grep "$2" "connection refused" "$logs_dir")
	read -r ms lines < <(best_of_three ctl n1 service logs --grep "connection refused" "${@:3}" web)
	[ "$lines" = "$grep_lines" ] || die "found $lines lines, but grep found $grep_lines"
	printf '%-22s %5d ms, grep %5d ms, %d lines: %s times as long; target: at most 3\n' "$1" "$ms" "$grep_ms" "$lines" \
		"$(awk "BEGIN { printf \"%.2f\", $ms / $grep_ms }")"
}
echo "$(du -sm --si "$logs_dir" | cut -f1) of logs"
compare "--grep" -rF
compare "--grep --ignore-case" -rFi --ignore-case
compare "--grep --tail 1000" -rF --tail 1000
echo "peak memory of the agent: $(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$(<"$run_dir/n1/agent.pid")/status") MiB"
finish_test
