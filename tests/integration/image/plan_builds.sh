#!/bin/bash
# Test: functional, 30 s
# After each kind of edit, a dry run names exactly the services that the next real deploy replaces, and changes nothing.
# shellcheck disable=SC2016,SC2317
set -uo pipefail
LAB=${LAB:-planbld}
# shellcheck source=tests/integration/lib.sh
. "$(dirname "$(readlink -f "$0")")/../lib.sh"
export SWARM_MONITOR=0s
registry=192.168.77.250:5000 # the lab's
mkdir -p "$work_dir"/shop/{app/src,base,lib,tool} && cd "$work_dir/shop" || exit

cat >compose.yml <<'YML'
name: shop
x-idle: &idle {command: sleep 1d, network_mode: none, stop_signal: SIGKILL, deploy: {update_config: {monitor: 1ms}}}
services:
  app:
    <<: *idle
    build: {context: app, network: none, target: one, args: {V: 1}, labels: {l: a}, additional_contexts: {lib: lib}}
  worker: {<<: *idle, image: shop-app}
  base: {<<: *idle, build: base}
YML
cat >app/Dockerfile <<'END'
FROM shop-base AS one
ARG V
COPY src /src
COPY --from=lib . /lib1
RUN echo $V >/v
FROM one AS two
ENV two=2
END
printf 'FROM busybox\nCOPY version /\n' | tee base/Dockerfile >tool/Dockerfile
echo '**/*.log' >app/.dockerignore
echo 1 | tee app/src/main base/version lib/file >tool/version

client=(laptop)
list_tasks() { ctl n1 stack ps shop --filter desired-state=running --format '{{.Name}} {{.ID}}' 2>/dev/null | sort; }
# Prints the checksums of the Raft log, and the builder's own images and tags.
describe_cluster() {
	cksum "$(state_dir n1)"/manager/raft/raft.db* && ctl n2 image ls --format '{{.Repository}} {{.ID}}'
}
state_dir() { echo "/var/lib/swarm-lab/$LAB/$1"; }
plan() { "${client[@]}" up --dry-run --format json "$@" >"$work_dir/plan" 2>"$work_dir/warnings"; }
plan_changes_nothing() { # OPTION...
	local before
	before=$(describe_cluster) && plan "$@" && diff <(echo "$before") <(describe_cluster)
}
show_plan() { jq -r "$1" "$work_dir/plan" | sort | xargs; } # FILTER
# The real deploy is the judge. SERVICES only guards against an edit that has no effect.
deploy_agrees() { # SERVICES OPTION...
	local tasks planned replaced try
	tasks=$(list_tasks)
	# The last deploy's tasks may still be ending. A plan that writes would do so at each try.
	for try in {1..5}; do
		plan_changes_nothing "${@:2}" && break
		[ "$try" -lt 5 ] || { cat "$work_dir/warnings"; return 1; }
		sleep 0.3
	done
	cat "$work_dir/plan" "$work_dir/warnings"
	planned=$(show_plan '.changes[] | select(.action == "create" or .replaced_tasks > 0) | select(.kind == "service").name[5:]')
	"${client[@]}" up -d "${@:2}" || return
	replaced=$(comm -13 <(echo "$tasks") <(list_tasks) | sed -E 's/^shop.([a-z]+).*/\1/' | xargs)
	echo "planned: $planned; replaced: $replaced; expected: $1"
	[ "$planned" = "$replaced" ] && [ "$replaced" = "$1" ] && [ "$(show_plan .complete)" = true ] &&
		! grep -i warning "$work_dir/warnings"
}
row() { # TITLE SERVICES EDIT [OPTION...]
	if eval "$3" >"$work_dir/out" 2>&1; then
		check "$1: ${2:-no changes}" deploy_agrees "$2" "${@:4}"
	else
		record_failure "$1: the edit failed: $(<"$work_dir/out")"
	fi
}
reasons() { show_plan '[.changes[].reason] | unique[]'; }
plan_has_doubt() { # PATTERN OPTION...: the plan claims nothing, and says why
	plan "${@:2}"
	cat "$work_dir/plan" "$work_dir/warnings"
	[ "$(show_plan '.complete, (.changes | length)')" = "0 false" ] && jq -r '.warnings[]' "$work_dir/plan" | grep -E "was not built.*$1"
}
plan_is_refused() { # PATTERN
	! plan && grep -E "can't build shop_app.*$1" "$work_dir/warnings"
}
push_tool() { # VERSION: the cluster keeps no copy, as if another machine had pushed it
	echo "$1" >tool/version && ctl n1 image build -q -t "$registry/tool" tool && ctl n1 image push "$registry/tool" &&
		ctl n1 image rm "$registry/tool"
}

start_lab 2 1
ctl n1 node update --label-add swarm.builder=true n2 >/dev/null

echo "== edits"
row "a new project" "app base worker" :
row "files that are unused, ignored or only touched" "" 'touch app/unused app/src/a.log app/src/main'
row "an edited file" "app worker" 'echo 2 >app/src/main'
check "the reason is given" output_is sources-changed reasons
row "an added file" "app worker" 'touch app/src/new'
row "a removed file, which gives the image before" "app worker" 'rm app/src/new'
row "the Dockerfile" "app worker" 'sed -i "s,>/v,>/w," app/Dockerfile'
row "an argument" "app worker" 'sed -i "s/V: 1/V: 2/" compose.yml'
row "the target" "app worker" 'sed -i "s/target: one/target: two/" compose.yml'
row "a label" "app worker" 'sed -i "s/l: a/l: b/" compose.yml'
row "a named context" "app worker" 'echo 2 >lib/file'
row "the base" "app base worker" 'echo 2 >base/version'

echo "== a past"
row "another checkout" "" 'cp -r . ../second && cd ../second'
row "a rollback" "app base worker" 'laptop stack rollback shop'
row "a rollback, and the old sources" "" 'laptop stack rollback shop && echo 1 >base/version'
row "a build that was taken back" "" 'echo 3 >base/version && laptop compose build && echo 1 >base/version'
row "a build without a deploy" "app worker" 'echo 3 >app/src/main && laptop compose build app'
row "no trace of the last build, as from release 0.4" "app worker" \
	'find "$(state_dir n2)" -name "*memo*" -delete && echo 4 >app/src/main'

echo "== what the real deploy would not build"
row "--no-build" "" 'echo 5 >app/src/main' --no-build
client=(laptop docker-compose)
row "docker-compose" "" :
row "docker-compose with --build" "app worker" : --build
client=(laptop)
row "no_cache" "" 'sed -i "s/context: app,/& no_cache: true,/" compose.yml && echo 6 >app/src/main'
row "no_cache, with pull_policy: build" "app worker" 'sed -i "s/^  app:/&\n    pull_policy: build/" compose.yml'
check "the result of its next build can't be told" plan_has_doubt no_cache
sed -i 's/ no_cache: true,//' compose.yml

echo "== a moved tag"
row "a registry's image" "tool" 'push_tool 1 && echo "  tool: {<<: *idle, image: $registry/tool}" >>compose.yml'
row "its tag has moved" "tool" 'push_tool 2' --pull always
check "the reason is given" output_is tag-moved reasons

echo "== what is not replaced"
plan --scale tool=0
check "fewer replicas stop a task" output_is "1 scaled" show_plan '.changes[] | .reason, .replaced_tasks'
cp compose.yml compose.good
echo '  seed: {image: busybox, command: echo 1}' >>compose.yml
check "a service runs to its end" laptop up -d seed
sed -i 's/echo 1/echo 2/' compose.yml
plan_says_it_runs_again() { plan seed && show_plan '.changes[].details[]' | grep "would run again"; }
check "the plan says that it would run again" within 30 plan_says_it_runs_again
sed "s|$registry/tool|&:mistyped|" compose.good >compose.yml
plan
check "a tag that the registry lacks leaves the plan incomplete" output_is false show_plan .complete
mv compose.good compose.yml
laptop up -d --remove-orphans >/dev/null 2>&1

echo "== a build that would fail"
cp app/Dockerfile Dockerfile.good
echo "RUNN x" >>app/Dockerfile
check "a wrong instruction fails the plan" plan_is_refused RUNN
sed 's/COPY src/COPY absent/' Dockerfile.good >app/Dockerfile
check "so does a missing source" plan_is_refused absent
rm app/Dockerfile
check "and a missing Dockerfile" plan_is_refused Dockerfile
mv Dockerfile.good app/Dockerfile

echo "== no answer"
ctl n1 operator create --read-only wall -o "$work_dir/wall.ctx" >/dev/null
client=(ctl n1 --context "$work_dir/wall.ctx")
check "a read-only context gets no answer to a right guess" plan_has_doubt read-only
echo 7 >app/src/main
check "or to a wrong one" plan_has_doubt read-only
echo 6 >app/src/main
client=(laptop)
echo "ADD http://$registry/v2/ /answer" >>app/Dockerfile
check "a download is not made" plan_has_doubt "only a build can tell"
sed -i '$d' app/Dockerfile
laptop builder prune -af >/dev/null
check "a lost cache is not taken for an edit" plan_has_doubt "lacks the cache"

echo "== a context that is limited to the project"
ctl n1 operator create ci --project shop -o "$work_dir/ci.ctx" >/dev/null
client=(ctl n1 --context "$work_dir/ci.ctx")
laptop up -d app base >/dev/null 2>&1
check "it learns nothing from a full operator's cache" plan_has_doubt "lacks the cache" app base
check "it builds for itself" "${client[@]}" up -d app base
row "its own build" "" : app base
row "its own edit" "app base" 'echo 7 >base/version' app base
finish_test
