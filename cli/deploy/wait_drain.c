/*
 * Waits until a node has no running tasks. Shows how many are left, and lists them if the wait
 * times out. Then waits for the tasks that take their place.
 */
#include "cli/deploy/wait.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/deploy/wait_affected.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdio.h>

enum { DEFAULT_TIMEOUT_MS = 15 * 60 * 1000 };

struct drain_wait {
	const struct reporter *out;
	struct watch watch;
	struct ordered_map moved; /* the IDs of the services that had a task up on the node */
	size_t n_remaining;
	size_t last_printed_count; /* the most recently printed task count */
};

/* `t` may be NULL. */
static bool is_remaining(const Pb__Task *t)
{
	return t != NULL && !task_has_ended(t) && t->state >= PB__TASK_STATE__TASK_ASSIGNED &&
	       (!t->stopped || task_has_request(t));
}

static void drain_on_tick(struct watch *w)
{
	struct drain_wait *d = container_of(w, struct drain_wait, watch);

	if (d->n_remaining != d->last_printed_count && !d->out->is_quiet) {
		fprintf(d->out->out, "%zu task%s left\n", d->n_remaining,
			d->n_remaining == 1 ? "" : "s");
		fflush(d->out->out);
		d->last_printed_count = d->n_remaining;
	}
	w->is_over = d->n_remaining == 0;
}

static void drain_on_change(struct watch *w, Pb__Kind kind, const void *old, const void *new)
{
	struct drain_wait *d = container_of(w, struct drain_wait, watch);

	if (kind != PB__KIND__KIND_TASK)
		return;
	if (new != NULL && is_remaining(new) && task_has_run(new) && !task_is_failing(new))
		ordered_map_set(&d->moved, ordered_map_id_key(((const Pb__Task *)new)->service_id),
				d);
	d->n_remaining = d->n_remaining + is_remaining(new) - is_remaining(old);
	if (w->is_complete)
		drain_on_tick(w);
}

static void print_remaining_tasks(const struct drain_wait *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->watch.tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		if (!task_has_ended(t))
			fprintf(d->out->err, "task %s: %s, desired state %s\n",
				sw_id_format(t->id).text, task_state_info(t->state)->name,
				task_state_info(t->desired)->name);
}

static int report_timeout(const struct drain_wait *d, const Pb__Node *node, const char *node_ref,
			  struct sw_error *err)
{
	size_t remaining = d->n_remaining;

	print_remaining_tasks(d);
	if (node->spec->availability != PB__AVAILABILITY__DRAIN)
		return sw_fail(err, SW_ETIMEOUT,
			       "node %s is still running %zu task%s, and is not being drained. "
			       "To move its tasks to other nodes, add \"--availability drain\"",
			       node_ref, remaining, remaining == 1 ? "" : "s");
	return sw_fail(err, SW_ETIMEOUT,
		       "node %s is still running %zu task%s; "
		       "the drain continues in the background. "
		       "To see what a task is waiting for, run \"swarmctl explain TASK\"",
		       node_ref, remaining, remaining == 1 ? "" : "s");
}

/*
 * A task that no other node can take waits for this node's return, as the user was told. A global
 * service's task has no successor at all.
 */
static int await_successors(struct waiting *waiting, struct drain_wait *d, struct sw_error *err)
{
	sw_auto(ordered_map) struct ordered_map ids = {0};
	sw_auto(object_list) struct object_list tasks = {0};

	if (ordered_map_count(&d->moved) == 0)
		return 0;
	if (client_list_all(waiting->client, PB__KIND__KIND_TASK, &tasks, err) != 0)
		return err->code;
	for (size_t i = 0; i < tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks.items[i];

		if (task_phase(t) == PHASE_UNPLACED)
			ordered_map_remove(&d->moved, ordered_map_id_key(t->service_id));
	}
	for (size_t i = 0; i < tasks.n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks.items[i];

		if (t->slot != 0 && ordered_map_has(&d->moved, ordered_map_id_key(t->service_id)))
			ordered_map_set(&ids, ordered_map_id_key(t->service_id), d);
	}
	return wait_for_listed(waiting, &ids, err);
}

int wait_until_drained(struct waiting *waiting, const char *node_ref, struct sw_error *err)
{
	Pb__Kind kind = PB__KIND__KIND_TASK;
	Pb__WatchRequest req = PB__WATCH_REQUEST__INIT;
	struct drain_wait d = {.out = waiting->out,
			       .watch = {.on_change = drain_on_change, .on_tick = drain_on_tick},
			       .last_printed_count = SIZE_MAX};
	sw_automsg Pb__Node *node = NULL;
	int rc = client_get(waiting->client, PB__KIND__KIND_NODE, node_ref, &node, err);

	if (rc != 0)
		return rc;
	req.kinds = &kind;
	req.n_kinds = 1;
	req.node_id = node->id;
	req.snapshot = true;
	rc = wait_run_watch(waiting, &d.watch, &req, DEFAULT_TIMEOUT_MS, err);
	if (rc == 0 && d.watch.has_timed_out)
		rc = report_timeout(&d, node, node_ref, err);
	if (rc == 0 && d.watch.is_over)
		rc = await_successors(waiting, &d, err);
	ordered_map_fini(&d.moved);
	watch_fini(&d.watch);
	return rc;
}
