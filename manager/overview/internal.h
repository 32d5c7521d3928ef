/*
 * The overview's internals, shared by overview.c (the layout), grid.c (rows, columns and cells),
 * verdict.c (the state of each service) and problems.c (the list of problems, and the summary).
 */
#pragma once

#include "base/str.h"
#include "manager/overview/axis.h"
#include "manager/overview/overview.h"
#include "manager/overview/survey.h"
#include "manager/overview/tally.h"
#include "proto/cluster.h"
#include "proto/condition/findings.h"
#include "proto/condition/sentences.h"
#include "proto/condition/texts.h"
#include "proto/node/node_fault.h"

/**
 * When no node has room for a task, the node that comes closest is called the "closest fit". This
 * struct caches a description of that node.
 */
struct closest_fit {
	uint64_t task_id;
	int64_t expires_ms;        /* wall-clock time at which this cache entry expires */
	double fit_score;          /* the node's sched_fit_score, or -1 if no node was found */
	char text[TEXT_BYTES_MAX]; /* names the node and what it lacks; "" if no node was found */
};

struct overview {
	struct store *store;
	struct store_watcher watcher;
	Pb__OverviewRequest *request;
	struct tally tally;   /* the task counts */
	struct axis nodes;    /* the grid's columns */
	struct axis services; /* the grid's rows */
	bool nodes_sorted, services_sorted;
	/*
	 * Finding the closest fit means checking every node, so it is done for only a few tasks,
	 * and the results are cached.
	 */
	struct closest_fit closest_fits[3];
};

/** A service's condition, and what the grid needs besides. */
struct service_verdict {
	struct condition condition;
	Pb__OverviewCell total;         /* the task counts, summed over all columns */
	struct task_list failing_tasks; /* one for each failing slot (replica) */
};

/** Holds an OverviewReply while it is being built. */
struct reply_builder {
	struct overview *overview;
	const struct overview_context *context;
	struct service_verdict *verdicts; /* in the order of overview.services */
	Pb__OverviewReply *reply;
};

static inline bool node_is_down(const Pb__Node *n)
{
	return n->state == PB__NODE_STATE__NODE_DOWN ||
	       n->state == PB__NODE_STATE__NODE_DISCONNECTED;
}

static inline bool node_has_clone(const Pb__Node *n)
{
	return n->reason == PB__NODE_REASON__NODE_CLONED;
}

static inline bool node_is_unreachable(const Pb__Node *n)
{
	return n->reason == PB__NODE_REASON__NODE_UNREACHABLE;
}

static inline bool node_has_http_error(const Pb__Node *n)
{
	return !node_is_down(n) && node_http_fault(n->description) != NULL;
}

static inline bool node_has_network_error(const Pb__Node *n)
{
	return !node_is_down(n) && node_network_fault(n->description) != NULL;
}

/** Whether the node is up, but reports that it cannot run containers. */
static inline bool node_has_problem(const Pb__Node *n)
{
	return !node_is_down(n) && node_task_fault(n->description) != NULL;
}

static inline bool trouble_is_of_node(const Pb__NodeTrouble *t)
{
	return *t->service == 0 && *t->route == 0;
}

static inline size_t node_count_troubles(const Pb__Node *n)
{
	return !node_is_down(n) && n->description != NULL ? n->description->n_troubles : 0;
}

/** Those that it reports about services and routes don't count. */
static inline bool node_has_troubles(const Pb__Node *n)
{
	for (size_t i = 0; i < node_count_troubles(n); i++)
		if (trouble_is_of_node(n->description->troubles[i]))
			return true;
	return false;
}

/* verdict.c */
void verdict_init(struct service_verdict *v, const struct tally *t, const Pb__Service *s,
		  int64_t now_ms);
void verdict_fini(struct service_verdict *v);
/**
 * Adds the counts of running, starting and waiting tasks in `from` to the cell `to`. Those tasks
 * all belong to the given revision (a version of the service's task spec).
 */
void verdict_add_counts_to_cell(const struct service_verdict *v, uint64_t revision_id,
				const struct tally_cell *from, Pb__OverviewCell *to);

/* grid.c and problems.c */
void reply_builder_add_grid(struct reply_builder *b);
/** Adds the problems that need attention, and the summary. */
void reply_builder_add_problems(struct reply_builder *b);

/* managers.c */
/** Call this last. If nothing can be committed, the headline then says so. */
void reply_builder_describe_managers(struct reply_builder *b);
