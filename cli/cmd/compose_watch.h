/** Turns the changes of a project's tasks into the events that Docker has for containers. */
#pragma once

#include "cli/client/watch.h"
#include "cli/cmd/compose_view.h"

struct compose_watch {
	/**
	 * `action` is create, start, die, destroy, "health_status: healthy" or "health_status:
	 * unhealthy". Returns false to end the watch.
	 */
	bool (*on_event)(struct compose_watch *w, const struct compose_container *c,
			 const char *action);
	int64_t until_ms;   /* the time of day at which the watch ends; 0 = never */
	struct watch watch; /* after compose_watch_begin, a user may set on_tick and deadline_ms */
	/* The rest is private. */
	struct cli *cli;
	const char *project;
};

/** Notes the state from which changes count. The watch keeps no pointer into the view but its name. */
void compose_watch_begin(struct compose_watch *w, struct cli *cli, const struct compose_view *v);
/**
 * Reports every change since compose_watch_begin, also over a change of the leader, until the watch
 * ends. Ctrl-C ends it too, and sets the exit status. `stack_id` may be 0 if it is not known.
 * A further call goes on from there.
 */
int compose_watch_run(struct compose_watch *w, uint64_t stack_id,
		      struct sw_error *err) SW_MUST_CHECK;
void compose_watch_fini(struct compose_watch *w);
