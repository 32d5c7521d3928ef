/*
 * The swarm_manager_*_total metrics are gauges, although Prometheus reserves the suffix _total for
 * counters. Their names come from Docker.
 */
#include "manager/monitor/cluster_metrics.h"

#include "base/id.h"
#include "base/metrics.h"
#include "manager/monitor/http_metrics.h"
#include "manager/sched/sched.h"
#include "manager/store/completion.h"
#include "manager/volumes/status.h"
#include "proto/monitor/problem.h"
#include "proto/task_state.h"

enum failure_reason { FAILED, REJECTED, RESTARTED, N_FAILURE_REASONS };

void cluster_metrics_fini(struct cluster_metrics *c)
{
	struct ordered_map_iter it = ordered_map_begin(&c->failures);

	for (void *counts; (counts = ordered_map_next(&it)) != NULL;)
		free(counts);
	ordered_map_fini(&c->failures);
	*c = (struct cluster_metrics){0};
}

static void count_failures(struct cluster_metrics *c, const Pb__Task *t, enum failure_reason reason,
			   uint64_t n_failures)
{
	uint64_t *counts = ordered_map_get(&c->failures, ordered_map_id_key(t->service_id));

	if (counts == NULL) {
		counts = sw_new_n(uint64_t, N_FAILURE_REASONS);
		ordered_map_set(&c->failures, ordered_map_id_key(t->service_id), counts);
	}
	counts[reason] += n_failures;
}

void cluster_metrics_on_change(struct cluster_metrics *c, const struct store_change *change)
{
	const Pb__Task *old = (const Pb__Task *)change->old, *new = (const Pb__Task *)change->new;

	if (change->kind == PB__KIND__KIND_SERVICE && change->new == NULL)
		free(ordered_map_remove(&c->failures, ordered_map_id_key(change->id)));
	if (change->kind != PB__KIND__KIND_TASK || old == NULL || new == NULL)
		return;
	if (new->restarts > old->restarts)
		count_failures(c, new, RESTARTED, new->restarts - old->restarts);
	if (task_state_info(new->state)->failed && !task_state_info(old->state)->failed)
		count_failures(c, new,
			       new->state == PB__TASK_STATE__TASK_REJECTED ? REJECTED : FAILED, 1);
}

static void write_nodes(const struct store *s, struct sw_buf *out)
{
	static const char *const states[] = {"unknown", "ready", "down", "disconnected"};
	struct sw_metric m =
		sw_metric_begin(out, "swarm_manager_nodes", "gauge", "Nodes by state.");
	unsigned counts[SW_COUNT(states)] = {0};
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		counts[((const Pb__Node *)object)->state % SW_COUNT(states)]++;
	for (size_t i = 0; i < SW_COUNT(states); i++)
		sw_metric_add(m, counts[i], "state", states[i], NULL);
}

static void write_tasks(const struct store *s, struct sw_buf *out)
{
	const ProtobufCEnumDescriptor *state_enum = &pb__task_state__descriptor;
	unsigned state_counts[PB__TASK_STATE__TASK_ORPHANED + 1] = {0},
							      blocked_counts[SCHED_N_REASONS] = {0};
	struct store_iter it = {0};
	struct sw_metric m;

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const Pb__Task *t = (const Pb__Task *)object;

		state_counts[task_state_info(t->state)->state]++;
		if (task_counts_as_replica(t) && t->state <= PB__TASK_STATE__TASK_PENDING &&
		    t->message[0] != 0)
			blocked_counts[sched_wait_reason(t)]++;
	}
	m = sw_metric_begin(out, "swarm_manager_tasks_total", "gauge", "Tasks by state.");
	for (unsigned i = 0; i < state_enum->n_values; i++) {
		const struct task_state *state = task_state_info(state_enum->values[i].value);

		sw_metric_add(m, state_counts[state->state], "state", state->name, NULL);
	}
	m = sw_metric_begin(out, "swarm_tasks_blocked", "gauge", "Tasks that no node can take.");
	for (size_t i = 0; i < SCHED_N_REASONS; i++)
		sw_metric_add(m, blocked_counts[i], "reason", sched_reason_name(i), NULL);
}

/*
 * Returns the next service to report on. Skips services that are being removed. Also skips one-off
 * services (created by `swarmctl run`), because their names are random and each would create a new
 * time series.
 */
static const Pb__Service *next_service(const struct store *s, struct store_iter *it)
{
	const Pb__Service *svc;

	do
		svc = (const Pb__Service *)store_next(s, PB__KIND__KIND_SERVICE, it);
	while (svc != NULL && (svc->removing || svc->one_off));
	return svc;
}

static void write_replicas(const struct store *s, struct sw_buf *out)
{
	struct sw_metric m =
		sw_metric_begin(out, "swarm_service_replicas", "gauge",
				"Desired and running replicas of services other than jobs.");
	struct store_iter it = {0};

	for (const Pb__Service *svc; (svc = next_service(s, &it)) != NULL;) {
		if (service_is_job(svc))
			continue;
		const struct condition c =
			store_judge(s, svc, /* now_ms: counts don't need it */ 0);

		sw_metric_add(m, (double)c.n_desired, "service", svc->spec->name, "kind", "desired",
			      NULL);
		sw_metric_add(m, (double)c.n_running, "service", svc->spec->name, "kind", "running",
			      NULL);
	}
}

static void write_paused_updates(const struct store *s, struct sw_buf *out)
{
	struct sw_metric m =
		sw_metric_begin(out, "swarm_service_update_paused", "gauge",
				"Whether an update or rollback is waiting for an operator.");
	struct store_iter it = {0};

	for (const Pb__Service *svc; (svc = next_service(s, &it)) != NULL;)
		sw_metric_add(m, service_update_is_paused(svc), "service", svc->spec->name, NULL);
}

/*
 * Writes the failure counters, even those that are zero. Otherwise Prometheus would miss a
 * service's first failure, because the first sample of a series does not count as an increase.
 */
static void write_failures(const struct cluster_metrics *c, const struct store *s,
			   struct sw_buf *out)
{
	static const char *const reasons[N_FAILURE_REASONS] = {"failed", "rejected", "restarted"};
	struct sw_metric m = sw_metric_begin(out, "swarm_task_failures_total", "counter",
					     "Task failures since this manager became the leader.");
	struct store_iter it = {0};

	for (const Pb__Service *svc; (svc = next_service(s, &it)) != NULL;) {
		const uint64_t *counts = ordered_map_get(&c->failures, ordered_map_id_key(svc->id));

		for (size_t i = 0; i < N_FAILURE_REASONS; i++)
			sw_metric_add(m, counts != NULL ? (double)counts[i] : 0, "service",
				      svc->spec->name, "reason", reasons[i], NULL);
	}
}

/* Writes a count for every kind, and a series for each alert. */
static void write_alerts(const struct store *s, struct sw_buf *out)
{
	unsigned counts[PB__PROBLEM_KIND__PROBLEM_NOTICE + 1] = {0};
	struct sw_metric m = sw_metric_begin(out, "swarm_alert", "gauge",
					     "1 for each alert that has begun and not ended.");
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_ALERT, &it)) != NULL;) {
		const Pb__Problem *p = ((const Pb__Alert *)o)->problem;

		counts[p->kind % SW_COUNT(counts)]++;
		sw_metric_add(m, 1, "id", sw_id_format(o->id).text, "kind",
			      problem_kind_name(p->kind), "title", p->title, "code", p->code, NULL);
	}
	m = sw_metric_begin(out, "swarm_alerts", "gauge", "Alerts by kind.");
	for (size_t i = 0; i < SW_COUNT(counts); i++)
		sw_metric_add(m, counts[i], "kind", problem_kind_name((Pb__ProblemKind)i), NULL);
}

void cluster_metrics_write(const struct cluster_metrics *c, const struct store *s,
			   struct sw_buf *out)
{
	static const struct {
		const char *name;
		Pb__Kind kind;
	} totals[] = {
		{"swarm_manager_services_total", PB__KIND__KIND_SERVICE},
		{"swarm_manager_networks_total", PB__KIND__KIND_NETWORK},
		{"swarm_manager_secrets_total", PB__KIND__KIND_SECRET},
		{"swarm_manager_configs_total", PB__KIND__KIND_CONFIG},
	};
	const Pb__Cluster *cluster = store_cluster(s);

	for (size_t i = 0; i < SW_COUNT(totals); i++)
		sw_metric_write_gauge(out, totals[i].name, "Objects of this kind in the cluster.",
				      (double)store_count(s, totals[i].kind));
	write_nodes(s, out);
	write_tasks(s, out);
	write_replicas(s, out);
	write_paused_updates(s, out);
	write_failures(c, s, out);
	write_alerts(s, out);
	http_metrics_write(s, out);
	volumes_write_metrics(s, out);
	sw_metric_write_gauge(out, "swarm_backup_timestamp_seconds",
			      "Time of the last backup; 0 if there is none.",
			      cluster != NULL ? (double)cluster->backup_ms / 1000 : 0);
}
