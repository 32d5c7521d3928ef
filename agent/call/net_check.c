/*
 * Handles the Peer.Probe call, which a manager makes during `swarmctl net check`. The request lists
 * published ports, and this host tests whether it can reach them. The probes run on a separate
 * thread, and are canceled if the caller disconnects.
 */
#include "agent/call/call.h"
#include "overlay/kernel/port_probe.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/probe.h"

#include <sys/eventfd.h>

/*
 * A check may take up to MAX_DURATION_MS. That is long enough to probe the largest allowed number
 * of ports, even if every probe times out. If the call has an earlier deadline, probing stops
 * REPLY_MARGIN_MS before that deadline, and the reply holds the results so far.
 */
enum { MAX_DURATION_MS = 18000, REPLY_MARGIN_MS = 1000 };

struct net_check {
	struct call call;
	struct sw_job job;
	Pb__ProbeRequest *request;
	Pb__ProbeReply *reply;
	uint64_t deadline_ms; /* monotonic time at which probing ends */
	int cancel_fd;        /* becomes readable when the caller disconnects */
};

static void probe_ports_in_thread(struct sw_job *job)
{
	struct net_check *check = container_of(job, struct net_check, job);

	port_probe_run(check->request->targets, check->reply->results, check->reply->n_results,
		       check->deadline_ms, check->cancel_fd);
}

static void net_check_on_probes_done(struct sw_job *job)
{
	struct net_check *check = container_of(job, struct net_check, job);

	if (check->call.stream != NULL)
		call_reply(&check->call, &check->reply->base);
	msg_free(&check->request->base);
	msg_free(&check->reply->base);
	sw_close_fd(&check->cancel_fd);
	call_close(&check->call);
}

static void net_check_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct net_check *check = arg;

	(void)s;
	(void)status;
	check->call.stream = NULL;
	if (check->cancel_fd >= 0)
		(void)eventfd_write(check->cancel_fd, 1);
}

static Pb__ProbeReply *new_reply(size_t n_results)
{
	Pb__ProbeReply *r = sw_new(Pb__ProbeReply);

	pb__probe_reply__init(r);
	r->results = sw_new_n(Pb__ProbeResult *, n_results);
	for (; r->n_results < n_results; r->n_results++) {
		r->results[r->n_results] = sw_new(Pb__ProbeResult);
		pb__probe_result__init(r->results[r->n_results]);
	}
	return r;
}

/* Returns how long probing may take, so that the reply still meets the call's deadline. */
static uint64_t probe_time_limit_ms(const struct rpc_stream *s, uint64_t now_ms)
{
	uint64_t call_deadline_ms = rpc_stream_deadline(s);
	uint64_t remaining_ms = call_deadline_ms > now_ms ? call_deadline_ms - now_ms : 0;

	if (call_deadline_ms == 0 || remaining_ms > MAX_DURATION_MS + REPLY_MARGIN_MS)
		return MAX_DURATION_MS;
	return remaining_ms > REPLY_MARGIN_MS ? remaining_ms - REPLY_MARGIN_MS : 0;
}

/* Not every 1:1 NAT lets a host reach its own public address. */
static void localize_targets(const struct call_env *env, Pb__ProbeRequest *request)
{
	if (env->local_address == NULL || *env->local_address == NULL)
		return;
	for (size_t i = 0; i < request->n_targets; i++) {
		Pb__ProbeTarget *target = request->targets[i];

		if (!target->only_if_local && sw_streq(target->address, *env->address))
			msg_set_str(&target->address, *env->local_address);
	}
}

void probe_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = net_check_on_stream_end};
	static struct call_kind kind = {.plural_name = "network checks", .max_open = 2};
	const Pb__ProbeRequest *request = (const Pb__ProbeRequest *)m;
	const struct call_env *env = arg;
	struct net_check *check;
	struct sw_error err;

	if (request->n_targets > PROBE_TARGETS_PER_NODE_MAX) {
		sw_fail(&err, SW_ETOOBIG, "too many ports to probe (%zu): the limit is %d",
			request->n_targets, PROBE_TARGETS_PER_NODE_MAX);
		rpc_stream_finish(s, &err);
		return;
	}
	check = call_new(env, s, &ops, &kind, sizeof *check);
	if (check == NULL)
		return;
	check->deadline_ms = sw_mono_ms() + probe_time_limit_ms(s, uv_now(env->loop));
	check->cancel_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	check->request = msg_clone_of(Pb__ProbeRequest, request);
	localize_targets(env, check->request);
	check->reply = new_reply(request->n_targets);
	/* Warn the caller if this host's firewall may block container traffic. */
	if (*env->net != NULL)
		msg_set_str(&check->reply->firewall_warning, net_firewall_error(*env->net));
	sw_job_start_on_own_thread(&check->job, env->loop, &check->call.refcount,
				   probe_ports_in_thread, net_check_on_probes_done);
}
