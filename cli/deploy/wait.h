/** Shows progress while waiting for services to converge, nodes to drain or objects to go away. */
#pragma once

#include "cli/client/waiting.h"
#include "cli/client/watch.h"

struct wait_scope;

enum { WAIT_DEFAULT_TIMEOUT_MS = 10 * 60 * 1000 };

/** Calls watch_run with the user's timeout, or else with `timeout_ms`. Ctrl-C sets the exit status. */
int wait_run_watch(struct waiting *waiting, struct watch *w, const Pb__WatchRequest *request,
		   uint64_t timeout_ms, struct sw_error *err) SW_MUST_CHECK;

/**
 * Waits until each service is running according to its spec, and each job has completed. Exactly
 * one of `stack_id` and `service_id` must be nonzero. Set `rollback_requested` if the user asked
 * for a rollback, so that a service's completed rollback counts as success, and a stack's failed
 * job is only warned about.
 *
 * Returns 0 once the services have converged, or SW_ETIMEOUT on a timeout. Returns SW_EPRECOND if a
 * service, an update or a job fails, or if another command overtakes the change (wait_scope.h). A paused or rolled-back update also sets the command's exit
 * status to EXIT_PAUSED or EXIT_ROLLED_BACK.
 *
 * The wait then judges the routes (wait_routes.h), and reports containers that had to be killed.
 *
 * Progress is redrawn in place on a terminal, printed line by line elsewhere, and suppressed by
 * --quiet. After a failure or a timeout, the function explains why tasks are not running.
 */
int wait_until_converged(struct waiting *waiting, uint64_t stack_id, uint64_t service_id,
			 bool rollback_requested, struct sw_error *err) SW_MUST_CHECK;
/** Like wait_until_converged for a stack. Then prints its ports' addresses, unless --quiet. */
int wait_until_up(struct waiting *waiting, uint64_t stack_id, struct sw_error *err) SW_MUST_CHECK;
/** The last step of those two, for a caller that has run a watch of its own until the wait ended. */
int wait_conclude(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id,
		  bool prints_addresses, struct sw_error *err) SW_MUST_CHECK;
/** Waits until the node has no running tasks, and until those that other nodes have taken over run. */
int wait_until_drained(struct waiting *waiting, const char *node_ref,
		       struct sw_error *err) SW_MUST_CHECK;
/** Waits until the stack or service no longer exists. `name` is used only in error messages. */
int wait_until_removed(struct waiting *waiting, Pb__Kind kind, uint64_t id, const char *name,
		       struct sw_error *err) SW_MUST_CHECK;
