/**
 * The durable log of events. Each event is an object in the store. An event and the change that it
 * describes are written in the same transaction, so neither is ever stored without the other. The
 * oldest events are removed to limit the log's size. This module does no I/O.
 */
#pragma once

#include "base/rand.h"
#include "manager/store/tx.h"

#define EVENT_CODE_ATTRIBUTE "code" /* an alert's code (proto/condition/problems.h) */

enum { EVENTS_TO_KEEP = 2000, EVENTS_PER_TX_MAX = 100 };

struct event {
	const char *kind, *action;
	uint64_t object_id;  /* the object's ID, or 0 if there is no object */
	const char *name;    /* the object's name */
	const char *message; /* describes what happened */
	/**
	 * The object before and after the change; either may be NULL. They are compared to produce
	 * the event's attributes, such as "replicas.new".
	 */
	const struct store_object *old, *new;
	const char *code;             /* of an alert's problem; may be NULL or empty */
	const Pb__Service *killed_in; /* the service of a task that had to be killed, or NULL */
};
/** Events' IDs grow with time. Returns an ID below those of all events from this time onward. */
uint64_t events_id_before(int64_t time_ms);
/** Adds one event. Use this for events that events_record_changes does not add by itself. */
void events_add(struct store_tx *tx, struct sw_rand *rand, const struct event *event);
/**
 * Scans the transaction and adds an event for each change that operators care about: for example,
 * an object is created or removed, a service is updated, a node goes up or down, or a task fails.
 * If there are more than EVENTS_PER_TX_MAX such changes, a final event records how many were
 * omitted. Event IDs increase with time.
 */
void events_record_changes(struct store_tx *tx, struct sw_rand *rand);
/**
 * Records which operator made the request. `actor` is stored in each new event, in each new
 * generation of a stack, and in each service or stack that the transaction marks for removal.
 */
void events_set_actor(struct store_tx *tx, const char *actor);
/**
 * Removes the oldest events, in batches, so that about EVENTS_TO_KEEP remain. Only the leader's
 * reconciliation pass (leader_compute_pass) may call this, because two writers would conflict if
 * they removed the same event.
 */
void events_trim(struct store_tx *tx);
/**
 * Checks that `name` is a valid event name: a kind ("node"), or a kind and an action
 * ("node.down").
 */
int events_validate_name(const char *name, struct sw_error *err) SW_MUST_CHECK;
