#!/bin/bash
# Test: functional, 60 s
# Tests metrics, /healthz, alert rules and webhooks, first on a healthy cluster and then as the cluster loses managers.
set -uo pipefail
LAB=${LAB:-monitor}
. "$(dirname "$(readlink -f "$0")")/lib.sh"
"$repo_dir/deploy/install-deps" alerts || exit 1

rules_file=$repo_dir/deploy/prometheus/swarm.rules.yml
receiver_url=http://192.168.77.254:8000
live_nodes="n1 n2 n3"
http_get() { on_node "$1" curl -s -m 30 "${@:3}" "http://127.0.0.1:9323$2"; } # NODE PATH [OPTION...]
scrape() { for n in $live_nodes; do http_get "$n" /metrics; done; }
metrics_have_line() { scrape | grep -xF -- "$1"; }
wait_for_metric() { within 120 metrics_have_line "$1"; } # LINE: waits until a live node exports this line
# events_posted_to PATH: prints the events that webhook.py has received at /PATH
events_posted_to() { jq -r '.events[] | "\(.kind).\(.action) \(.name)"' "$work_dir/$1" | sort -u; }
# make_secret NODE NAME: creates the secret unless it exists. The function must be safe to retry: on a busy host, a
# leader election may interrupt a write and leave its outcome unknown.
make_secret() { ctl "$1" secret inspect "$2" || ctl "$1" secret create "$2" "$0"; }
# Checks the leader's metrics with promtool. Some of our gauges have names that end in _total, because we took the names
# from Docker. promtool would reject them, so the suffix is stripped first.
lint_metrics() {
	http_get "$(current_leader)" /metrics >"$work_dir/metrics"
	grep -q '^swarm_manager_leader 1' "$work_dir/metrics" &&
		sed -E 's/(swarm_manager_[a-z]+)_total/\1/' "$work_dir/metrics" | promtool check metrics
}
# unknown_metrics FILE...: prints each metric that these files mention but that the leader does not export.
unknown_metrics() {
	grep -ohP '\b(swarm|container(?!_label)|machine)_[a-z_]+' "$@" |
		while read -r metric; do grep -q "^# TYPE $metric " "$work_dir/metrics" || echo "$metric"; done
}

check "each alert fires when its condition is met, and no earlier" promtool test rules "$integration_dir/alerts.yml"

start_lab 3 3
echo "== metrics"
check "a service is created with more replicas than can be placed" \
	ctl n1 service create -d --name web --replicas 4 --replicas-max-per-node 1 --http web.test:80 busybox sleep 100000
check "a failing service is created" ctl n1 service create -d --name bad --restart-condition none busybox false
check "replicas are counted" wait_for_metric 'swarm_service_replicas{service="web",kind="running"} 3'
check "blocked tasks are counted" wait_for_metric 'swarm_tasks_blocked{reason="max_replicas"} 1'
check "failed tasks are counted" wait_for_metric 'swarm_manager_tasks_total{state="failed"} 1'
check "no network is pending" wait_for_metric 'swarm_networks_pending 0'
check "the metrics show that there is no backup yet" wait_for_metric 'swarm_backup_timestamp_seconds 0'
echo "a long enough passphrase" >"$work_dir/passphrase"
check "a backup is made" within 120 ctl n2 cluster backup --passphrase-file "$work_dir/passphrase" "$work_dir/backup"
check "the metrics show the time of the backup" within 120 output_matches '^swarm_backup_timestamp_seconds [1-9]' scrape
check "Prometheus accepts the metrics" within 120 lint_metrics
check "all metrics named in the alert rules and the docs exist" \
	output_is "" unknown_metrics "$rules_file" "$repo_dir/docs/reference/metrics.md"
check "/healthz reports a healthy node" within 120 output_is ok http_get n2 /healthz -f
check "other hosts can't read the metrics" exits_with 7 on_node n1 curl -s -m 30 http://192.168.77.2:9323/metrics

echo "== webhooks"
nsenter --net="/run/netns/swl-$LAB" python3 "$integration_dir/webhook.py" 8000 "$work_dir" 2>/dev/null &
background_pids+=($!)
# The receiver, webhook.py, records POSTs to /NAME in the file $work_dir/NAME. A POST fails if its file is missing.
touch "$work_dir/all"
check "a webhook URL that is not HTTP is refused" \
	within 60 output_matches "expected an http" ctl n1 update --webhook-add file:///etc/passwd
check "a webhook for all events is added" within 120 ctl n1 update --webhook-add $receiver_url/all
check "a webhook for secrets is added, although its receiver returns errors for now" \
	within 120 ctl n1 update --webhook-add $receiver_url/failing --webhook-only secret.create
check "a secret is created" within 120 make_secret n1 first
check "the secret's event is delivered" within 120 output_matches "secret.create first" events_posted_to all
check "events from before the webhook was added are not delivered" \
	output_lacks service.create events_posted_to all
check "the cluster records the last event delivered to each webhook" \
	within 120 eval "ctl n1 cluster inspect | jq -e '.[0].Webhooks | .[0].DeliveredIndex > .[1].DeliveredIndex'"
check "the metrics show the failing webhook" wait_for_metric 'swarm_webhooks_failing 1'

echo "== the leader is lost"
find_leader() { old_leader=$(current_leader) && [ -n "$old_leader" ]; }
check "there is a leader" within 120 find_leader
"$lab_script" kill "$old_leader" all
touch "$work_dir/failing" # webhook.py now accepts POSTs to /failing
live_nodes=${live_nodes/$old_leader/}
read -r survivor next_to_kill <<<"$live_nodes"
check "the new leader posts the node.down event" within 180 output_matches "node.down $old_leader" events_posted_to all
check "the new leader delivers the missed event to the recovered webhook" \
	within 120 output_is "secret.create first" events_posted_to failing
check "the metrics show the unreachable manager" wait_for_metric 'swarm_raft_members{state="unreachable"} 1'

echo "== the majority is lost"
"$lab_script" kill "$next_to_kill" all
live_nodes=$survivor
check "the surviving manager reports that it has no leader" wait_for_metric 'swarm_raft_has_leader 0'
check "the surviving manager is unhealthy" \
	within 120 output_matches "does not know of a leader" http_get "$survivor" /healthz
check "/healthz answers with status 503" output_is 503 http_get "$survivor" /healthz -o /dev/null -w '%{http_code}'
finish_test
