/**
 * Says how far a change of a service has come, for the command that waits for it. Such a command asks
 * more than an onlooker: a task counts only once every node can reach it, and it has either passed
 * its health check or stayed up for the "monitor period".
 */
#pragma once

#include "proto/condition/service.h"

/** Borrows the service, its tasks and the terms, and needs no cleanup. */
struct progress {
	struct condition condition; /* its `has_converged` and `failure` are the deploy's */
	/* Replicas that run or are done. During an update, only those of the new version. */
	uint64_t n_reached;
	uint64_t n_wanted;
	uint64_t n_placeless; /* replicas without a node that had none before the command either */
	bool has_no_place; /* that is true of all replicas, although the service has run before */
	const Pb__Task *problem_task; /* the latest to report a failure or a delay, or NULL */
	const Pb__Task *culprit;      /* the one whose output best explains a failure, or NULL */
	/*
	 * Set if all tasks are new and up, and only have `trial_ms` to outlast. It is the most that is
	 * known of all of them. "serving" means that the nodes lead a port or route to them, and that
	 * each has passed its health check or was seen to listen. Otherwise "healthy" or "running".
	 */
	const char *trial_state;
	int64_t trial_ms;
};

struct progress progress_of(const Pb__Service *s, const struct task_list *tasks,
			    const struct deploy_terms *terms, int64_t now_ms);
/**
 * Call this if the service waits for `blocker`, directly or through others, and that one has failed.
 * Fails the waiting service too, unless there is still hope.
 */
void progress_inherit_failure(struct progress *p, const struct progress *blocker);
/** Returns how long a new task without a health check must stay up. */
int64_t deploy_monitor_ms(const struct deploy_terms *terms, const Pb__Service *s);
/** Whether all of the service's containers have exited, and none will run again by itself. */
bool progress_is_at_rest(const Pb__Service *s, const struct task_list *tasks, int64_t now_ms);
