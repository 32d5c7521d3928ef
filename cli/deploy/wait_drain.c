/*
 * Waits until a node has no running tasks. Shows how many are left, and lists them if the wait
 * times out.
 */
#include "cli/deploy/wait.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "base/units.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <unistd.h>

enum { DEFAULT_TIMEOUT_MS = 15 * 60 * 1000, TICK_MS = 200 };

/*
 * The state of the wait. It is kept up to date by a watch: a stream from a manager that delivers a
 * snapshot of the node's tasks, and then each change to those tasks.
 */
struct drain_wait {
	struct cli *cli;
	struct client *client;
	struct ordered_map tasks; /* Pb__Task messages, keyed by ID */
	uint64_t deadline_ms;
	size_t last_printed_count; /* the most recently printed task count */
	bool snapshot_complete;    /* the whole snapshot has arrived */
	bool done, timed_out, interrupted;
};

static size_t count_remaining_tasks(const struct drain_wait *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->tasks);
	size_t n = 0;

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		n += !task_has_ended(t) && t->state >= PB__TASK_STATE__TASK_ASSIGNED &&
		     (!t->stopped || task_has_request(t));
	return n;
}

static void drain_on_message(const ProtobufCMessage *m, void *arg)
{
	struct drain_wait *d = arg;
	const Pb__WatchEvent *event = (const Pb__WatchEvent *)m;
	const struct ordered_map_key key = {event->id, 0};
	ProtobufCMessage *task = NULL;
	size_t remaining;

	if (event->action == PB__WATCH_EVENT__ACTION__SYNC) /* marks the end of the snapshot */
		d->snapshot_complete = true;
	else if (event->action == PB__WATCH_EVENT__ACTION__PUT)
		task = msg_unpack(&pb__task__descriptor, event->object.data, event->object.len);
	if (event->action != PB__WATCH_EVENT__ACTION__SYNC)
		msg_free(task != NULL ? ordered_map_set(&d->tasks, key, task)
				      : ordered_map_remove(&d->tasks, key));
	remaining = count_remaining_tasks(d);
	if (d->snapshot_complete && remaining != d->last_printed_count &&
	    !cli_flag_is_on(d->cli, "quiet")) {
		printf("%zu task%s left\n", remaining, remaining == 1 ? "" : "s");
		fflush(stdout);
		d->last_printed_count = remaining;
	}
	if (d->snapshot_complete && remaining == 0) {
		d->done = true;
		client_cancel_call(d->client);
	}
}

static void drain_on_tick(void *arg)
{
	struct drain_wait *d = arg;

	if (sw_mono_ms() < d->deadline_ms)
		return;
	d->timed_out = true;
	client_cancel_call(d->client);
}

static void drain_on_interrupt(void *arg)
{
	struct drain_wait *d = arg;

	d->interrupted = true;
	client_cancel_call(d->client);
}

static void drain_clear_tasks(struct drain_wait *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->tasks);

	for (ProtobufCMessage *t; (t = ordered_map_next(&it)) != NULL;)
		msg_free(t);
	ordered_map_fini(&d->tasks);
}

/* If the watch ends early because the leader changed, it is restarted with a fresh snapshot. */
static int watch_tasks(struct drain_wait *d, const Pb__WatchRequest *req, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = drain_on_message,
					      .on_tick = drain_on_tick,
					      .tick_ms = TICK_MS,
					      .on_interrupt = drain_on_interrupt};
	int rc;

	do {
		drain_clear_tasks(d);
		d->snapshot_complete = false;
		rc = client_call_streaming(d->client, METHOD_Watch, &req->base, &ops, d, err);
		if (rc != 0 && !sw_code_is_retryable(rc) && rc != SW_ECANCELED)
			return rc;
		if (rc != 0)
			usleep(200 * 1000); /* another manager is taking over */
		d->timed_out = !d->done && sw_mono_ms() >= d->deadline_ms;
	} while (!d->done && !d->timed_out && !d->interrupted);
	return 0;
}

static void print_remaining_tasks(const struct drain_wait *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		if (!task_has_ended(t))
			fprintf(stderr, "task %s: %s, desired state %s\n", sw_id_format(t->id).text,
				task_state_info(t->state)->name, task_state_info(t->desired)->name);
}

static int report_timeout(const struct drain_wait *d, const Pb__Node *node, const char *node_ref,
			  struct sw_error *err)
{
	size_t remaining = count_remaining_tasks(d);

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

int wait_until_drained(struct cli *cli, const char *node_ref, struct sw_error *err)
{
	Pb__Kind kind = PB__KIND__KIND_TASK;
	Pb__WatchRequest req = PB__WATCH_REQUEST__INIT;
	struct drain_wait d = {.cli = cli, .last_printed_count = SIZE_MAX};
	sw_automsg Pb__Node *node = NULL;
	uint64_t timeout_ms = DEFAULT_TIMEOUT_MS;
	int rc = wait_parse_timeout(cli, &timeout_ms, err);

	if (rc == 0)
		rc = cli_get_client(cli, &d.client, err);
	if (rc == 0)
		rc = client_get(d.client, PB__KIND__KIND_NODE, node_ref, &node, err);
	if (rc != 0)
		return rc;
	d.deadline_ms = sw_mono_ms() + timeout_ms;
	req.kinds = &kind;
	req.n_kinds = 1;
	req.node_id = node->id;
	req.snapshot = true;
	rc = watch_tasks(&d, &req, err);
	if (rc == 0 && d.interrupted)
		cli->exit_status = EXIT_INTERRUPTED;
	if (rc == 0 && d.timed_out)
		rc = report_timeout(&d, node, node_ref, err);
	drain_clear_tasks(&d);
	return rc;
}
