/*
 * For each node, explains whether a task can be placed on that node. If a filter refuses a node,
 * the explanation says why. Throughout this file, `g` is the task's group: all the waiting tasks
 * that use the same version of the service's task spec.
 */
#include "manager/sched/internal.h"
#include "manager/sched/platform.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/volume_group.h"
#include "proto/grant.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"

#include <inttypes.h>
#include <string.h>

void explain_availability(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	static const char *const states[] = {"in an unknown state", "ready", "down",
					     "disconnected"};
	static const char *const availabilities[] = {"active", "paused", "drained"};
	const Pb__Node *node = n->node;

	(void)g;
	if (node->state != PB__NODE_STATE__NODE_READY)
		sw_buf_addf(b, "it is %s", states[node->state % SW_COUNT(states)]);
	else if (node_task_fault(node->description) != NULL)
		sw_buf_add_str(b, node_task_fault(node->description));
	else if (node->spec != NULL)
		sw_buf_addf(b, "it is %s", availabilities[node->spec->availability % 3]);
}

static uint64_t saturating_sub(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

void explain_resources(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	const Pb__Resources *requested = g->revision->task->reservations;
	const Pb__Resources *capacity =
		n->node->description != NULL ? n->node->description->resources : NULL;
	uint64_t nano_cpus = capacity != NULL ? capacity->nano_cpus : 0;
	uint64_t memory = capacity != NULL ? capacity->memory : 0;
	struct kept_room kept = standbys_kept_room(g->sched, n, g->service_id);
	uint64_t taken_cpus = n->reserved_nano_cpus + kept.nano_cpus;
	uint64_t taken_memory = n->reserved_memory + kept.memory;

	if (!g->may_exceed_cpus && requested->nano_cpus > saturating_sub(nano_cpus, taken_cpus))
		sw_buf_addf(b, "%sCPUs: %.2f requested, %.2f of %.2f free", b->len > 0 ? "; " : "",
			    (double)requested->nano_cpus / 1e9,
			    (double)saturating_sub(nano_cpus, taken_cpus) / 1e9,
			    (double)nano_cpus / 1e9);
	if (requested->memory > saturating_sub(memory, taken_memory))
		sw_buf_addf(b,
			    "%smemory: %" PRIu64 " MiB requested, %" PRIu64 " of %" PRIu64
			    " MiB free",
			    b->len > 0 ? "; " : "", requested->memory >> 20,
			    saturating_sub(memory, taken_memory) >> 20, memory >> 20);
	if (b->len > 0 && kept.nano_cpus + kept.memory > 0)
		sw_buf_addf(b,
			    " (%.2f CPUs and %" PRIu64 " MiB are reserved for a failover of %s%s)",
			    (double)kept.nano_cpus / 1e9, kept.memory >> 20, kept.service,
			    kept.has_others ? " and others" : "");
	(void)sched_generic_resources_fit(n, requested, b);
}

void explain_constraints(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	const Pb__Placement *p = g->revision->task->placement;

	for (size_t i = 0; i < p->n_constraints; i++) {
		struct constraint c = {0};
		const char *actual;
		char scratch[64];

		if (constraint_parse(p->constraints[i], &c, NULL) != 0 ||
		    constraint_matches_node(&c, n->node)) {
			constraint_fini(&c);
			continue;
		}
		actual = constraint_get_node_attribute(c.key, n->node, scratch);
		sw_buf_addf(b, "%s%s", b->len > 0 ? "; " : "", p->constraints[i]);
		if (actual != NULL && *actual != 0)
			sw_buf_addf(b, ", but the node's value is %.80s", actual);
		else
			sw_buf_add_str(b, ", but the node's value is not set");
		constraint_fini(&c);
	}
}

void explain_privileges(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	const Pb__NodeDescription *d = n->node->description;
	const char *missing_grant = find_ungranted_privilege(g->revision->task->container,
							     d->privileges, d->n_privileges);

	sw_buf_addf(b, "missing \"allow = %s\"", missing_grant);
}

void explain_platform(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	const Pb__Platform *actual = n->node->description->platform;

	sw_buf_addf(b, "the node is %s/%s", actual->os, actual->arch);
	platform_describe_image(g->revision->task, ", but ", b);
}

void explain_ports(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	static const char *const protocols[] = {"tcp", "udp", "sctp"};

	for (size_t i = 0; i < g->revision->n_ports; i++) {
		const Pb__PortConfig *p = g->revision->ports[i];
		uint32_t port = sched_find_used_port(n, p);

		if (port != 0)
			sw_buf_addf(b, "%s%u/%s", b->len > 0 ? ", " : "", port,
				    protocols[p->protocol % SW_COUNT(protocols)]);
	}
}

void explain_max_replicas(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	(void)n;
	sw_buf_addf(b, "%" PRIu64, g->revision->task->placement->max_replicas_per_node);
}

/*
 * A filter's reason may end in " %s", a placeholder for text such as "on 2 nodes". This function
 * returns a copy of the reason with the placeholder removed.
 */
static char *reason_without_placeholder(const struct sched_filter *f)
{
	const char *placeholder = strstr(f->reason, " %s");

	return sw_strndup(f->reason, placeholder != NULL ? (size_t)(placeholder - f->reason)
							 : strlen(f->reason));
}

/*
 * Returns a filter that refuses the node, or NULL if all filters accept it. The resource filter is
 * chosen last, because freeing resources would not help if another filter also refuses the node.
 */
static const struct sched_filter *
find_refusing_filter(const struct sched *s, const struct task_group *g, const struct node_info *n)
{
	const struct sched_filter *found = NULL;

	for (const struct sched_filter *f = sched_filters; f < sched_filters + sched_n_filters; f++)
		if ((found == NULL || found->add_detail == explain_resources) &&
		    !f->accepts(s, g, n))
			found = f;
	return found;
}

/* Scores a node's free CPU and memory against the request. The task fits if the score is >= 1. */
double sched_fit_score(const Pb__Resources *requested, uint64_t free_nano_cpus,
		       uint64_t free_memory)
{
	double cpu_score = requested->nano_cpus > 0
				   ? (double)free_nano_cpus / (double)requested->nano_cpus
				   : 1;
	double memory_score =
		requested->memory > 0 ? (double)free_memory / (double)requested->memory : 1;

	return cpu_score < memory_score ? cpu_score : memory_score;
}

static void describe_shortage(const struct task_group *g, const struct node_info *n,
			      struct sched_node_result *result)
{
	const Pb__Resources *capacity =
		n->node->description != NULL ? n->node->description->resources : NULL;
	struct kept_room kept = standbys_kept_room(g->sched, n, g->service_id);

	result->requested = g->revision->task->reservations;
	if (capacity == NULL)
		return;
	result->free_nano_cpus =
		saturating_sub(capacity->nano_cpus, n->reserved_nano_cpus + kept.nano_cpus);
	result->free_memory = saturating_sub(capacity->memory, n->reserved_memory + kept.memory);
}

void sched_explain(const struct sched *s, const Pb__Task *t,
		   void (*on_result)(void *arg, const struct sched_node_result *result), void *arg)
{
	struct ordered_map_iter it = ordered_map_begin(&s->nodes);
	struct store_tx *tx = store_tx_new(s->store, t->updated_ms);
	struct home_node home;
	struct task_group g;

	task_group_init(&g, s, tx, t);
	g.new_sync_bytes = standbys_new_bytes(s, tx, &g, t->slot);
	home = sched_find_home_node(s, tx, &g, t, NULL, 0);
	store_tx_free(tx);
	for (struct node_info *n; (n = ordered_map_next(&it)) != NULL;) {
		const struct sched_filter *f = find_refusing_filter(s, &g, n);
		sw_autofree char *reason = f != NULL ? reason_without_placeholder(f) : NULL;
		sw_auto(sw_buf) struct sw_buf detail = SW_BUF_INIT(512);
		struct sched_node_result result = {.node = n->node, .reason = reason ?: "fits"};

		if (f != NULL && f->add_detail != NULL)
			f->add_detail(&g, n, &detail);
		if (f != NULL && f->add_detail == explain_resources)
			describe_shortage(&g, n, &result);
		if (f == NULL && home.obstacle != NULL &&
		    (home.node_id == 0 || home.node_id == n->id)) {
			result.reason = "would fit, but the task waits for its data";
		} else if (f == NULL && home.volume != NULL && home.node_id != n->id) {
			sw_autofree char *name = member_display_name(home.volume);

			result.reason = "does not have the task's data";
			sw_buf_addf(&detail, "%s %s", tie_noun(home.volume), name);
		} else if (f == NULL && home.node_id != 0 && home.node_id != n->id) {
			result.reason = "does not run the services that the task needs";
			sw_buf_add_str(&detail, home.subject);
		}
		result.detail = sw_buf_str(&detail);
		on_result(arg, &result);
	}
	home_node_fini(&home);
	task_group_fini(&g);
}
