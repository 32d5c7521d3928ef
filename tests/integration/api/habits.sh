#!/bin/bash
# Runs each command line in habits.txt with swarmctl and with the docker CLI, which must be version 23 or later.
set -uo pipefail
LAB=${LAB:-apib}
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
. "$here/api/lib.sh"

# ---- helpers for the lines of habits.txt ----

node=n1
reg=192.168.77.250:5001
docker() { if [ "$tool" = docker ]; then at $node d "$@"; else ctl $node "$@"; fi; }
spare() { node=n5 "$@"; }
quiet() { "$@" >"$work/quiet" 2>&1 || { cat "$work/quiet"; return 1; }; }
service() { api "/services/$tool" | jq -cS "$1"; } # each tool changes a service of its own
container() { service ".Spec.TaskTemplate.ContainerSpec$1"; }
create() { quiet docker service create -q --update-monitor 10ms --rollback-monitor 10ms --stop-signal KILL "$@"; }
update() { quiet docker service update -q "$@" "$tool"; }
changes() { # PROBE COMMAND...: succeeds if the command changes the output of the probe
	local before
	before=$(eval "$1") && quiet "${@:2}" && [ "$(eval "$1")" != "$before" ] && echo changed
}
publish() { printf 'FROM busybox\nLABEL v=%s\n' "$(date +%s%N)" | quiet d build -t $reg/app - && quiet d push $reg/app && quiet d rmi $reg/app; }
in_terminal() { # ARG...: types into the shell that the command starts
	local program=("$docker")
	[ "$tool" = docker ] || program=("$lab" ctl n1)
	timeout 300 python3 "$here/typist.py" $'expect / #\ntype echo $((6 * 7))\\n\nexpect 42\ntype exit\\n' "${program[@]}" "$@" && echo 42
}
follows() { # ARG...: prints the first output of a command that keeps running
	local program=("$docker")
	[ "$tool" = docker ] || program=("$(cat "$run/bin")/swarmctl" --run-dir "$run/n1/run")
	"${program[@]}" "$@" >"$work/$tool.$1" &
	within 60 test -s "$work/$tool.$1"
	kill $! && cat "$work/$tool.$1"
}

# ---- running the lines ----

typed() { (tool=$1 && eval "$2") </dev/null; } # TOOL LINE
joined() { tr -s ' \t\n' ' ' | sed 's/^ //; s/ $//'; }
normalized_output() { typed "$@" | tr -s ' \t' ' ' | mask_ages | sort | joined; }
# An age such as "13 seconds ago" may grow between the two commands, so it is checked for its form only.
mask_ages() { sed -E 's/([0-9]+ seconds?|About a minute|[0-9]+ minutes|Less than a second) ago/AGE/g'; }
prints_the_same() { # LINE
	local ours theirs
	ours=$(normalized_output swarmctl "$1") && theirs=$(normalized_output docker "$1") &&
		[ -n "$ours" ] && is "$theirs" echo "$ours"
}
gives() { # TOOL LINE [!]PATTERN
	local out mark=
	out=$(typed "$1" "$2" 2>&1 | joined) || mark='!'
	[ "$mark${3#!}" = "$3" ] && grep -qE -- "${3#!}" <<<"$out" && return
	echo "$1: expected $3, got: $mark${out:0:900}"
	return 1
}
both_give() { # LINE PATTERNS
	local rc=0
	gives swarmctl "$1" "${2% => *}" || rc=1
	gives docker "$1" "${2#* => }" && return $rc
}

export SWARM_AGENT_OPTIONS="--insecure-registry $reg"
start 5 3 --empty
private_registry $reg gordon horse
cd "$work" || exit 1
echo hello >page
mkdir app
printf 'FROM busybox\nLABEL built=yes\n' >app/Dockerfile
cat >shop.yml <<'YML'
version: "3.9"
services:
  web:
    image: busybox
    command: sh -c 'seq 5; exec sleep 100000'
    stop_signal: SIGKILL
    environment: { A: b }
    ports: ["7070:80"]
    secrets: [key]
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.hostname == n1] } }
  all: { image: busybox, command: sleep 100000, stop_signal: SIGKILL, deploy: { mode: global } }
secrets: { key: { file: page } }
volumes: { data: {} }
YML
for s in a b; do echo "{ version: '3.9', services: { $s: { image: '$reg/app', deploy: { replicas: 0 } } } }" >$s.yml; done

while read -r number line; do
	case $number in
	"" | "#") ;;
	-) check "(setup) $line" typed swarmctl "$line" ;;
	*) if [[ $line == *" => "* ]]; then
		check "$number ${line%% => *}" both_give "${line%% => *}" "${line#* => }"
	else
		check "$number $line" within 5 prints_the_same "$line"
	fi ;;
	esac
done <"$here/api/habits.txt"
check "no line is missing" is "$(seq 180)" sort -nu <(grep -oE '^[0-9,]+' "$here/api/habits.txt" | tr , '\n')
never_crashed
finish
