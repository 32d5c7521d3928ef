/**
 * An overview tracks the state of the cluster for one dashboard, and builds the replies that keep
 * the dashboard up to date (OverviewReply in proto/overview.proto). A reply contains a list of
 * problems, and a grid of task counts by service and node. This module does no I/O.
 *
 * Counting the tasks for the first time may take several calls to overview_build_reply; after that,
 * the counts are updated incrementally. The cost of building a reply depends on the number of
 * nodes, services and failed tasks, but not on the number of healthy tasks.
 */
#pragma once

#include "base/trouble.h"
#include "manager/sched/sched.h"
#include "proto/condition/findings.h"

struct overview;

/** The inputs to a reply that do not come from the store. */
struct overview_context {
	int64_t now_ms;
	const Pb__ManagerStatus *managers;
	size_t n_managers;
	const struct sched *sched; /* provides the nodes' free resources; may be NULL */
	size_t max_problems;       /* how many problems a reply may list; 0 for a screenful */
	/* The leader's own troubles. If this is NULL, they are taken from the stored alerts. */
	const struct sw_trouble *troubles;
	size_t n_troubles;
	const char *current_key; /* the key that asks, unless its client is outdated; may be NULL */
};

/**
 * Creates an overview with its own copy of `request`. The overview watches the store until
 * overview_free is called. Neither this function nor overview_free may be called from a store
 * watcher's callback.
 */
struct overview *overview_new(struct store *s, const Pb__OverviewRequest *request);
void overview_free(struct overview *o);

/**
 * Builds a complete reply, which the caller frees. To limit the work per call, the function may
 * stop after counting `max_tasks` tasks, and return NULL. In that case, call it again to continue.
 */
Pb__OverviewReply *overview_build_reply(struct overview *o, const struct overview_context *context,
					size_t max_tasks);
/**
 * Removes the rows and columns that are the same as in `previous`, which must be a complete reply.
 */
void overview_drop_unchanged(Pb__OverviewReply *reply, const Pb__OverviewReply *previous);
