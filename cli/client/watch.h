/**
 * Keeps a copy of the managers' services, revisions and tasks up to date. A manager sends a snapshot,
 * and then each change. If the stream breaks, the next snapshot is compared with the copy, so that
 * the watch's user misses no change and no removal.
 */
#pragma once

#include "base/ordered_map.h"
#include "cli/client/client.h"
#include "proto/condition/service.h"

/** Starts zeroed, but for the first group of members, all of which are optional. */
struct watch {
	/**
	 * Called when the copy has changed. `old` is NULL for a new object, and `new` for one that was
	 * removed. In a snapshot, the two may be equal.
	 */
	void (*on_change)(struct watch *w, Pb__Kind kind, const void *old, const void *new);
	/** Called when a snapshot has ended and, under watch_run, ten times a second after that. */
	void (*on_tick)(struct watch *w);
	uint64_t deadline_ms;   /* by the monotonic clock; 0 = none */
	uint64_t outage_max_ms; /* for how long no manager may answer; 0 = until the deadline */

	bool is_over; /* a callback sets this to end watch_run */

	/* Users only read the rest. */
	struct ordered_map stacks, services, revisions, tasks, events; /* by ID */
	bool is_complete;        /* the present stream has sent its whole snapshot */
	int64_t clock_offset_ms; /* the managers' clock minus ours */
	uint64_t raft_index;     /* of the last change */
	bool has_timed_out, was_interrupted;

	struct ordered_map tasks_by_service; /* (service, task) */
	struct ordered_map services_by_name; /* (hash of the name, service) */
	struct ordered_map unconfirmed;      /* (kind, ID): not yet in the present snapshot */
	struct client *client;
};
void watch_fini(struct watch *w);

/** Returns a request for services and their tasks. An ID of 0 means all. It owns no memory. */
Pb__WatchRequest watch_make_request(uint64_t stack_id, uint64_t service_id);
/**
 * Follows the request's objects, also over a change of the leader, until `is_over`, the deadline or
 * Ctrl-C. None of those is an error.
 */
int watch_run(struct watch *w, struct client *c, const Pb__WatchRequest *request,
	      struct sw_error *err) SW_MUST_CHECK;

/** A user with an event loop of its own calls this before each stream, and passes on its events. */
void watch_begin_stream(struct watch *w);
void watch_apply(struct watch *w, const Pb__WatchEvent *e);
/** Adds an object that is known already, so that only its later changes are news. */
void watch_preload(struct watch *w, Pb__Kind kind, uint64_t id, void *owned_object);

/** These return NULL if there is no such service. */
const Pb__Service *watch_service(const struct watch *w, uint64_t id);
const Pb__Service *watch_service_named(const struct watch *w, const char *name);
/** The caller frees the list, whose tasks last until the next change. */
struct task_list watch_tasks_of(const struct watch *w, uint64_t service_id);
