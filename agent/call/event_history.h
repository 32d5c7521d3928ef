/**
 * Keeps the latest events of this node's containers in memory, and notifies the RPC calls that are
 * waiting for new events.
 */
#pragma once

#include "agent/task/tasks.h"
#include "base/list.h"

/** Creates the history, which is never freed. */
struct event_history *event_history_new(const struct tasks *tasks);
/** Records an event, and passes it to the waiting RPC calls. */
void event_history_add(struct event_history *history, uint64_t task_id, enum task_event event);

/**
 * A watch receives the events of one task. Embed it in your own struct. To cancel the watch, call
 * sw_list_remove(&link), which is safe even inside the watch's callback.
 */
struct event_history_watch {
	struct sw_list link;
	uint64_t task_id;
	uint64_t first_task_id; /* if set, it receives the events of all runs of that container */
	void (*on_event)(struct event_history_watch *w, const Pb__Container *c,
			 enum task_event event);
};
void event_history_add_watch(struct event_history *history, struct event_history_watch *w);
/** Records an exec's event. `detail` is its program, or its exit code for TASK_EVENT_EXEC_DIE. */
void event_history_add_exec(struct event_history *history, uint64_t task_id, enum task_event event,
			    const char *exec_id, const char *detail);
/** Records an event that Docker has a name for, without telling the watches. So they may call it. */
void event_history_record(struct event_history *history, const Pb__Container *c,
			  enum task_event event);

/** Records the networks that a running container has left and joined. NULL stands for none. */
void event_history_add_network_changes(struct event_history *history, uint64_t task_id,
				       const Pb__TaskSpec *before, const Pb__TaskSpec *after);
/** The arguments are those of images_env.on_event. */
void event_history_add_image_event(struct event_history *history, const char *action,
				   const char *actor, const char *name);
