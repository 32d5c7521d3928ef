/*
 * Answers a Usage call that waits for the containers of removed services to be gone. The managers drop
 * a task as soon as it has ended, and only then does its node delete the container.
 */
#include "agent/call/call.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/ordered_map.h"

enum {
	POLL_INTERVAL_MS = 10,
	WAIT_MS = 1000, /* well within the time that a manager gives a node to answer */
};

struct departures_call {
	struct call call;
	struct sw_timer timer;
	struct ordered_map service_ids;
	uint64_t deadline_ms;
};

static bool has_containers(const struct departures_call *d)
{
	Pb__Container c;

	for (uint64_t id = 0; tasks_describe_next(d->call.env->tasks, id, &c);
	     id = c.assignment->task->id)
		if (ordered_map_has(&d->service_ids,
				    ordered_map_id_key(c.assignment->task->service_id)))
			return true;
	return false;
}

static void departures_close(struct departures_call *d)
{
	ordered_map_fini(&d->service_ids);
	sw_timer_close(&d->timer);
	call_close(&d->call);
}

static void departures_on_timer(struct sw_timer *timer)
{
	struct departures_call *d = container_of(timer, struct departures_call, timer);
	Pb__NodeUsage reply = PB__NODE_USAGE__INIT;

	reply.has_departing_containers = has_containers(d);
	if (reply.has_departing_containers && sw_mono_ms() < d->deadline_ms) {
		sw_timer_set(timer, POLL_INTERVAL_MS);
		return;
	}
	call_reply(&d->call, &reply.base);
	departures_close(d);
}

static void departures_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct departures_call *d = arg;

	(void)s, (void)status;
	d->call.stream = NULL;
	departures_close(d);
}

void departures_await(const struct call_env *env, struct rpc_stream *s,
		      const Pb__UsageRequest *request)
{
	static const struct rpc_stream_ops ops = {.on_end = departures_on_stream_end};
	static struct call_kind kind = {.plural_name = "waits for removals", .max_open = 256};
	struct departures_call *d = call_new(env, s, &ops, &kind, sizeof *d);

	if (d == NULL)
		return;
	for (size_t i = 0; i < request->n_departing_service_ids; i++)
		ordered_map_set(&d->service_ids,
				ordered_map_id_key(request->departing_service_ids[i]), d);
	d->deadline_ms = sw_mono_ms() + WAIT_MS;
	sw_timer_init(&d->timer, env->loop, &d->call.refcount, departures_on_timer);
	sw_timer_set(&d->timer, 0);
}
