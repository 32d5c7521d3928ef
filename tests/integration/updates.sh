#!/bin/bash
# Test: functional, 70 s
# Tests service updates, automatic rollbacks, stack generations (the deployed versions of a stack), secrets, node
# drains, dependencies, jobs, schedules and one-off tasks. The lab has three managers, which also run tasks.
set -uo pipefail
LAB=${LAB:-updates}
. "$(dirname "$(readlink -f "$0")")/lib.sh"

write_stack() { # IMAGE SECRET GREETING: the tasks of the service "web" print the greeting and the secret
	printf '%s' "$2" >"$work_dir/key"
	cat >"$work_dir/stack.yml" <<YML
version: "3.9"
services:
  web:
    image: $1
    command: sh -c 'trap "exit 0" TERM; echo "$3 \$\$(cat /run/secrets/key)"; sleep 100000 & wait'
    stop_grace_period: 2s
    secrets: [key]
    deploy:
      replicas: 4
      update_config: { parallelism: 2, monitor: 500ms, failure_action: rollback, order: start-first }
      rollback_config: { parallelism: 0, monitor: 500ms }
  db:
    image: busybox
    command: sh -c 'trap "exit 0" TERM; sleep 100000 & wait'
    stop_grace_period: 2s
secrets:
  key: { file: ./key }
YML
}
task_ids() { ctl n1 service ps "$1" --no-trunc --filter desired-state=running --format '{{.ID}}' | sort; }
job_progress() {
	ctl n1 service ls --format '{{.Name}} {{.Replicas}}' | awk -v job="$1" '$1 == job { print $2, $3, $4 }'
}
tasks_replaced_by() { # ARGS...: runs swarmctl, and prints the shop_web tasks that it replaced, plus any error
	local ids_before
	ids_before=$(task_ids shop_web)
	ctl n1 "$@" >"$work_dir/output" 2>&1 || cat "$work_dir/output"
	diff <(echo "$ids_before") <(task_ids shop_web)
}
exit_status_of() { # COMMAND...: prints its exit status
	"$@" >"$work_dir/output" 2>&1
	echo $?
}

start_lab 3 3

echo "== stack deploy and stack plan"
write_stack busybox one hello
check "the stack is deployed" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "four tasks are running" within 10 has_running_tasks n1 shop_web 4
web_tasks=$(task_ids shop_web) db_tasks=$(task_ids shop_db)
check "the plan for the same file shows no changes" \
	output_matches "no changes" ctl n1 stack plan -c "$work_dir/stack.yml" shop
write_stack busybox one goodbye
check "the plan shows which field changed" \
	output_matches "task.container.command" ctl n1 stack plan -c "$work_dir/stack.yml" shop
check "the plan shows how many tasks would be replaced" \
	output_matches "update service shop_web \(replaces 4 tasks\)" ctl n1 stack plan -c "$work_dir/stack.yml" shop
check "'stack plan' does not replace any tasks" output_is "$web_tasks" task_ids shop_web

echo "== updates"
check "the update converges" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "all tasks are new" output_lacks "$(paste -sd '|' <<<"$web_tasks")" task_ids shop_web
check "the tasks of db are unchanged" output_is "$db_tasks" task_ids shop_db
check "the new tasks print the new greeting" within 10 output_matches goodbye ctl n1 service logs shop_web
check "'service update' succeeds" \
	ctl n1 service update --env-add A=1 --label-add team=a --update-order stop-first shop_web
check "four tasks are running" within 10 has_running_tasks n1 shop_web 4
check "the service has the new environment variable" output_matches '"A=1"' ctl n1 service inspect shop_web
check "'service rollback' succeeds" ctl n1 service rollback shop_web
check "the variable is gone" output_lacks '"A=1"' ctl n1 service inspect --format '{{json .Spec}}' shop_web
check "the previous spec has it" output_matches '"A=1"' ctl n1 service inspect --format '{{json .PreviousSpec}}' shop_web
check "no task is replaced when a nonexistent port, constraint or resource is removed" \
	output_is "" \
	tasks_replaced_by service update --publish-rm 9999 --constraint-rm a==b --generic-resource-rm gpu shop_web
ctl n1 service create -q -d --init --name contended busybox sleep 100000 >/dev/null
update_pids=()
for i in 1 2 3 4 5; do
	ctl n$((i % 3 + 1)) service update -q -d --env-add "P$i=1" contended >"$work_dir/contended.$i" 2>&1 &
	update_pids+=($!)
done
wait "${update_pids[@]}"
check "none of the five concurrent changes is lost" \
	output_is 5 sh -c "'$lab_script' ctl n1 service inspect contended | grep -c '\"P[1-5]=1\"'"
ctl n1 service rm contended >/dev/null

echo "== a service without a name"
check "a service is created" ctl n1 service create -q -d --init busybox sleep 100000
generated_name=$(ctl n1 service ls --format '{{.Name}}' | grep '^busybox_')
check "it is named after its image" grep -qE '^busybox_[0-9a-z]{6}$' <<<"$generated_name"
ctl n1 service rm "$generated_name" >/dev/null

echo "== a broken image"
web_tasks=$(task_ids shop_web)
write_stack nosuchimage one hello
check "'stack deploy' rolls back automatically and exits with status 6" \
	output_is 6 exit_status_of ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "the output gives the reason" output_matches "nosuchimage" cat "$work_dir/output"
check "four tasks are running" within 20 has_running_tasks n1 shop_web 4
check "the failed update left the old tasks running" output_is "$web_tasks" task_ids shop_web
check "an update is paused if the new tasks fail" \
	output_is 5 \
	exit_status_of ctl n1 service update --update-failure-action pause --update-monitor 1m --args "false" shop_web
check "'swarmctl explain' gives the reason" \
	output_matches "update paused: . of 4 new tasks failed" ctl n1 explain shop_web
check "the paused update is rolled back" ctl n1 service rollback shop_web
check "four tasks are running" within 20 has_running_tasks n1 shop_web 4

echo "== generations and secrets"
write_stack busybox two goodbye
check "the stack is deployed with new content for the secret" ctl n1 stack deploy -c "$work_dir/stack.yml" shop
check "the tasks see the new content" within 10 output_matches "goodbye two" ctl n1 service logs shop_web
check "the tasks of db are unchanged" output_is "$db_tasks" task_ids shop_db
check "'stack rollback' succeeds" ctl n1 stack rollback shop
check "the secret's old content is back" \
	within 10 output_matches "one" sh -c "'$lab_script' ctl n1 service logs shop_web | tail -n 4"
check "the history shows the failed generation" output_matches "failed" ctl n1 stack history shop
printf three >"$work_dir/key"
check "'secret update' succeeds" ctl n1 secret update shop_key "$work_dir/key"
check "the service that uses the secret is updated" within 30 output_matches " three" ctl n1 service logs shop_web
check "the tasks of db are unchanged" output_is "$db_tasks" task_ids shop_db
check "a secret that is too large is refused" \
	output_matches "is too large .512000 bytes.: it must be under 512000" \
	sh -c "head -c 512000 /dev/zero | '$lab_script' ctl n1 secret create big -"

echo "== drain"
check "four tasks are running before the drain" within 20 has_running_tasks n1 shop_web 4
(while [ ! -e "$work_dir/drained" ]; do count_running n1 shop_web; sleep 0.2; done) >"$work_dir/counts" &
watcher_pid=$!
check "a drain with --wait completes" ctl n1 node update --availability drain --wait n3
touch "$work_dir/drained"
wait $watcher_pid
check "at least four tasks ran throughout" output_is 0 sh -c "awk '\$1 < 4' '$work_dir/counts' | wc -l"
check "nothing is running on n3" output_is 0 count_containers n3
check "four tasks are running" within 10 has_running_tasks n1 shop_web 4
ctl n1 node update --availability active n3 >/dev/null

echo "== dependencies"
cat >"$work_dir/order.yml" <<'YML'
services:
  app:
    image: busybox
    command: sh -c 'trap "exit 0" TERM; sleep 100000 & wait'
    stop_grace_period: 1s
    depends_on:
      init: { condition: service_completed_successfully }
  init:
    image: busybox
    command: sh -c 'until [ -e /tmp/done ]; do sleep 0.2; done'
    deploy: { mode: replicated-job, restart_policy: { condition: none } }
YML
check "the stack is deployed" ctl n1 stack deploy -d -c "$work_dir/order.yml" order
check "'swarmctl explain' says what the application is waiting for" \
	within 2 output_matches "waiting for service order_init to complete successfully" ctl n1 explain order_app
check "the job that the application depends on is running" within 15 has_running_tasks n1 order_init 1
check "the application is not running yet" has_running_tasks n1 order_app 0
ctl n1 exec order_init touch /tmp/done
check "the application starts after the job has completed" within 15 has_running_tasks n1 order_app 1

echo "== jobs"
check "a job completes" ctl n1 service create --name batch --mode replicated-job --replicas 5 --max-concurrent 2 busybox sh -c 'echo did it'
check "'service ls' shows the job as completed" output_is "0/0 (5/5 completed)" job_progress batch
check "'service create' exits with status 1 if the job fails" \
	output_is 1 \
	exit_status_of ctl n1 service create --name bad --mode replicated-job --restart-condition none busybox false
check "a global job is created" ctl n1 service create --name per_node --mode global-job busybox true
check "it has completed on all three nodes" output_is "0/0 (3/3 completed)" job_progress per_node

echo "== a schedule"
job_created_at=$EPOCHSECONDS
check "a job is scheduled to run every two seconds" ctl n1 service create --name tick --mode replicated-job --schedule '*/2 * * * * *' --schedule-timezone Europe/Berlin busybox sh -c 'echo tick'
count_runs() { ctl "$1" service inspect tick | grep -ioP '"runs": "?\K[0-9]+'; } # NODE
has_run_at_least() { run_count=$(count_runs "$1") && [ "$run_count" -ge "$2" ]; } # NODE TIMES: also sets run_count
check "the job runs repeatedly" within 20 has_run_at_least n1 4
within 30 output_matches . current_leader
old_leader=$(current_leader)
"$lab_script" kill "$old_leader" manager
other_node=n1
[ "$old_leader" = n1 ] && other_node=n2
check "the job stays on schedule under a new leader" \
	within 20 has_run_at_least "$other_node" $((run_count + 4))
check "the job never runs twice for the same scheduled time" \
	test "$run_count" -le $((EPOCHSECONDS / 2 - (job_created_at - 1) / 2))
check "the tasks of old runs are deleted" \
	within 10 sh -c "[ \$('$lab_script' ctl $other_node service ps tick -q | wc -l) -le 6 ]"
ctl "$other_node" service rm tick >/dev/null

echo "== one-off tasks"
check "'stack run' returns the task's exit status" \
	output_is 7 exit_status_of ctl n1 stack run shop_web sh -c 'echo from $(cat /run/secrets/key); exit 7'
check "the task's output is shown" output_matches "^from three" cat "$work_dir/output"
check "the task's temporary service is removed" within 10 output_lacks "_run_" ctl n1 service ls

echo "== redeploying during a removal"
write_stack busybox one hello
check "a deploy succeeds right after 'stack rm'" \
	sh -c "'$lab_script' ctl n1 stack rm -d shop && '$lab_script' ctl n1 stack deploy -c '$work_dir/stack.yml' shop"
check "four tasks are running" within 20 has_running_tasks n1 shop_web 4
check "'stack rm' waits for the removal" ctl n1 stack rm shop
check "the stack is gone" output_lacks shop ctl n1 stack ls
finish_test
