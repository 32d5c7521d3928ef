/*
 * Forwards incoming calls to another server ("upstream"). Messages pass through undecoded, in both
 * directions. If one side's queue is full, the other side is paused. Deadlines, statuses and
 * cancellations are passed on too. The caller's identity is sent as metadata, which the upstream
 * server accepts only from managers.
 *
 * Some calls may be handled only by the leader. Such a call waits until its whole request has
 * arrived and a leader is known. If the leader is then lost, the call is retried when that is safe:
 * either the call is idempotent, or the old leader never started to process it.
 *
 *	waiting -> forwarded -> answered -> finished
 *	   ^            |
 *	   +------------+ the leader was lost before it answered
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/rpc/internal.h"

#include <stdio.h>

static const struct {
	enum rpc_role role;
	const char *name;
} role_names[] = {
	{RPC_ROLE_NONE, "none"},       {RPC_ROLE_WORKER, "worker"},
	{RPC_ROLE_MANAGER, "manager"}, {RPC_ROLE_OPERATOR, "operator"},
	{RPC_ROLE_LOCAL, "local"},     {RPC_ROLE_VIEWER, "viewer"},
	{RPC_ROLE_PROJECT, "project"}, {RPC_ROLE_PROJECT_VIEWER, "project-viewer"},
};

const char *role_name(enum rpc_role r)
{
	for (size_t i = 0; i < SW_COUNT(role_names); i++)
		if (role_names[i].role == r)
			return role_names[i].name;
	return "?";
}

struct rpc_peer *identify_original_caller(const struct rpc_stream *s)
{
	const char *role = rpc_stream_metadata(s, "swarm-role");
	const char *caller = rpc_stream_metadata(s, "swarm-caller");
	struct rpc_peer *p;
	size_t caller_len;

	if (s->conn == NULL || s->conn->peer.role != RPC_ROLE_MANAGER ||
	    s->conn->peer.is_unconfirmed_manager || role == NULL || caller == NULL ||
	    rpc_stream_metadata(s, "swarm-forwarded") == NULL)
		return NULL;
	caller_len = strlen(caller);
	p = sw_alloc(sizeof *p + caller_len + 1);
	memcpy(p + 1, caller, caller_len + 1);
	*p = (struct rpc_peer){
		.role = RPC_ROLE_NONE,
		.name = (const char *)(p + 1),
		.address = s->conn->peer.address,
	};
	for (size_t i = 0; i < SW_COUNT(role_names); i++)
		if (sw_streq(role_names[i].name, role))
			p->role = role_names[i].role;
	if (p->role == RPC_ROLE_WORKER || p->role == RPC_ROLE_MANAGER)
		sw_id_parse(caller, &p->node_id);
	return p;
}

enum {
	LEADER_POLL_MS = 50,      /* how often a call is retried while it waits for a leader */
	DEADLINE_MARGIN_MS = 100, /* retries stop at least this long before the caller's deadline */
};
/*
 * Requests are kept in memory in case they must be retried. That memory must be limited, because
 * certificate requests are forwarded too, and they may come from unauthenticated callers.
 */
enum { MAX_FORWARDED_CALLS = 20000, MAX_BUFFERED_BYTES = 64 << 20 };
/*
 * The connection to the leader carries at most RPC_MAX_STREAMS calls at a time. No single worker or
 * anonymous host may take up all of that capacity.
 */
enum { MAX_CALLS_PER_ANONYMOUS_HOST = 16, MAX_CALLS_PER_WORKER = 128 };

struct forwarded_call {
	struct rpc_stream *caller_stream;   /* NULL once it has ended */
	struct rpc_stream *upstream_stream; /* NULL before it starts, and once it has ended */
	bool half_closed;                   /* the caller has sent everything */
	bool answered;                      /* a reply has arrived, so the call can't be retried */

	/* The remaining members are for calls to the leader; `server` is NULL for other calls. */
	struct sw_list link; /* in server->forwarded_calls */
	struct rpc_server *server;
	char *caller_key; /* identifies the caller in server->calls_per_caller */
	struct rpc_channel *upstream_channel;
	uint8_t *request; /* the call's only request message; NULL until it has arrived */
	size_t request_size;
	uint64_t give_up_at_ms;      /* deadline for finding a leader, on uv_now's clock */
	struct sw_error wait_reason; /* why the call is waiting */
};

/* ---- limits per caller ---- */

static char *make_caller_key(const struct rpc_peer *p)
{
	if (p->role != RPC_ROLE_NONE)
		return sw_asprintf("%s %s", role_name(p->role), p->name);
	return sw_strdup(address_source_of(p->address).text);
}

static size_t max_calls_for_caller(const struct rpc_peer *p)
{
	if (p->role == RPC_ROLE_NONE)
		return MAX_CALLS_PER_ANONYMOUS_HOST;
	return p->role == RPC_ROLE_WORKER ? MAX_CALLS_PER_WORKER : MAX_FORWARDED_CALLS;
}

/* Adds `delta` to the number of this caller's open calls, and returns the new count. */
static size_t adjust_call_count(struct forwarded_call *f, int delta)
{
	struct sw_strmap *counts = &f->server->calls_per_caller;
	uintptr_t n = (uintptr_t)sw_strmap_get(counts, f->caller_key) + (uintptr_t)delta;

	if (n > 0)
		sw_strmap_set(counts, f->caller_key, (void *)n);
	else
		sw_strmap_remove(counts, f->caller_key);
	return n;
}

static void free_call_if_done(struct forwarded_call *f)
{
	if (f->caller_stream != NULL || f->upstream_stream != NULL)
		return;
	sw_list_remove(&f->link);
	if (f->server != NULL) {
		adjust_call_count(f, -1);
		free(f->caller_key);
		f->server->n_forwarded_calls--;
		f->server->buffered_request_bytes -= f->request_size;
	}
	free(f->request);
	free(f);
}

static void finish_forwarded_call(struct forwarded_call *f, const struct sw_error *status)
{
	rpc_stream_finish(f->caller_stream, status);
}

/* ---- the caller's side ---- */

static void recheck_leader(struct forwarded_call *f);

static void relay_bytes(struct rpc_stream *from, struct rpc_stream *to, const void *p, size_t n)
{
	if (to == NULL)
		return;
	stream_send_ignoring_queue_limit(to, p, n);
	if (to->queue_full)
		rpc_stream_set_paused(from, true);
}

static void caller_on_raw_message(struct rpc_stream *s, const void *p, size_t n, void *arg)
{
	struct forwarded_call *f = arg;
	struct sw_error err;

	if (f->server != NULL && f->request != NULL) {
		sw_fail(&err, SW_EINVAL, "%s takes one message, but got a second one",
			s->method->path);
		finish_forwarded_call(f, &err);
		return;
	}
	if (f->server != NULL && f->server->buffered_request_bytes + n > MAX_BUFFERED_BYTES) {
		sw_fail(&err, SW_EFULL,
			"this manager has already buffered %zu MiB of requests for the leader",
			f->server->buffered_request_bytes >> 20);
		finish_forwarded_call(f, &err);
		return;
	}
	if (f->server != NULL) {
		f->server->buffered_request_bytes += n;
		f->request = sw_alloc(n + 1);
		f->request_size = n;
		memcpy(f->request, p, n);
	}
	relay_bytes(s, f->upstream_stream, p, n);
}

static void caller_on_half_close(struct rpc_stream *s, void *arg)
{
	struct forwarded_call *f = arg;

	(void)s;
	f->half_closed = true;
	if (f->upstream_stream != NULL)
		rpc_stream_half_close(f->upstream_stream);
	else if (f->server != NULL)
		recheck_leader(f);
}

static void caller_on_writable(struct rpc_stream *s, void *arg)
{
	struct forwarded_call *f = arg;

	(void)s;
	if (f->upstream_stream != NULL)
		rpc_stream_set_paused(f->upstream_stream, false);
}

static void caller_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct forwarded_call *f = arg;

	(void)s, (void)status;
	f->caller_stream = NULL;
	if (f->upstream_stream != NULL)
		rpc_stream_cancel(f->upstream_stream);
	free_call_if_done(f);
}

static const struct rpc_stream_ops caller_ops = {
	.on_half_close = caller_on_half_close,
	.on_writable = caller_on_writable,
	.on_end = caller_on_end,
};

/* ---- the upstream side ---- */

static void upstream_on_raw_message(struct rpc_stream *s, const void *p, size_t n, void *arg)
{
	struct forwarded_call *f = arg;

	f->answered = true;
	relay_bytes(s, f->caller_stream, p, n);
}

static void upstream_on_writable(struct rpc_stream *s, void *arg)
{
	struct forwarded_call *f = arg;

	(void)s;
	if (f->caller_stream != NULL)
		rpc_stream_set_paused(f->caller_stream, false);
}

/*
 * Whether the call has a definite result: the upstream server sent a status, the deadline passed,
 * or our certificate was revoked. Any other failure means that the call was interrupted, for
 * example by a lost connection.
 */
static bool has_final_status(const struct rpc_stream *upstream, const struct sw_error *status)
{
	return upstream->got_trailers || status->code == 0 || status->code == SW_ETIMEOUT ||
	       status->code == SW_EREVOKED;
}

/* Returns true only if we can be sure that the upstream server never began the call. */
static bool was_not_processed(const struct rpc_stream *upstream, const struct sw_error *status)
{
	if (has_final_status(upstream, status))
		return status->code == SW_ENOTLEADER;
	return upstream->id == 0 || upstream->refused;
}

static void upstream_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct forwarded_call *f = arg;
	bool can_retry =
		was_not_processed(s, status) || s->method->routing == RPC_TO_LEADER_WITH_RETRY;
	struct sw_error err, outcome_unknown;

	f->upstream_stream = NULL;
	if (f->caller_stream == NULL) {
		free_call_if_done(f);
		return;
	}
	if (status->code == SW_ECANCELED && !s->got_trailers) {
		sw_fail(&err, SW_EUNAVAIL,
			f->server != NULL ? "the leader has changed" : "the connection was closed");
		status = &err;
	}
	if (f->server == NULL || (has_final_status(s, status) && status->code != SW_ENOTLEADER)) {
		finish_forwarded_call(f, status);
	} else if (can_retry && !f->answered) {
		f->wait_reason = *status;
		rpc_stream_set_paused(f->caller_stream, false);
		sw_timer_set(&f->server->leader_poll_timer, LEADER_POLL_MS);
	} else if (can_retry) {
		finish_forwarded_call(f, status);
	} else {
		sw_fail(&outcome_unknown, SW_EUNKNOWN,
			"the leader was lost while the request was in progress (%s), so the "
			"request may or may not have taken effect; "
			"check, and try again if necessary",
			status->msg);
		finish_forwarded_call(f, &outcome_unknown);
	}
}

static const struct rpc_stream_ops upstream_ops = {
	.on_writable = upstream_on_writable,
	.on_end = upstream_on_end,
};

static void start_upstream_call(struct forwarded_call *f, struct rpc_channel *to)
{
	struct rpc_stream *s = f->caller_stream;
	uint64_t now = uv_now(s->reactor->loop), timeout_ms = 0;

	if (s->deadline_ms != 0)
		timeout_ms = s->deadline_ms > now ? s->deadline_ms - now : 1;
	f->upstream_channel = to;
	f->upstream_stream = channel_start_call(to, s->method, timeout_ms, s, &upstream_ops, f);
	f->upstream_stream->on_raw_message = upstream_on_raw_message;
	f->upstream_stream->fail_fast = true;
	if (f->request != NULL)
		stream_send_ignoring_queue_limit(f->upstream_stream, f->request, f->request_size);
	if (f->half_closed)
		rpc_stream_half_close(f->upstream_stream);
}

static struct forwarded_call *forwarded_call_new(struct rpc_stream *s)
{
	struct forwarded_call *f = sw_new(struct forwarded_call);

	f->caller_stream = s;
	rpc_stream_set_ops(s, &caller_ops, f);
	s->on_raw_message = caller_on_raw_message;
	s->dispatched = true;
	return f;
}

void rpc_forward(struct rpc_stream *s, struct rpc_channel *to,
		 const ProtobufCMessage *first_message)
{
	size_t n = first_message != NULL ? protobuf_c_message_get_packed_size(first_message) : 0;
	sw_autofree uint8_t *packed = sw_alloc(n + 1);
	struct forwarded_call *f = forwarded_call_new(s);

	start_upstream_call(f, to);
	stream_schedule_delivery(s); /* the request may be complete already */
	if (first_message == NULL)
		return;
	protobuf_c_message_pack(first_message, packed);
	stream_send_ignoring_queue_limit(f->upstream_stream, packed, n);
}

/* ---- forwarding to the leader ---- */

/* This manager has become the leader: handle the call as if it had just arrived. */
static void handle_locally(struct forwarded_call *f)
{
	struct rpc_stream *s = f->caller_stream;
	struct sw_error err;

	if (f->request != NULL)
		s->request = msg_unpack(s->method->request_type, f->request, f->request_size);
	if (f->request != NULL && s->request == NULL) {
		sw_fail(&err, SW_EINVAL, "%s: the message can't be decoded", s->method->path);
		finish_forwarded_call(f, &err);
		return;
	}
	rpc_stream_set_ops(s, NULL, NULL);
	s->on_raw_message = NULL;
	s->dispatched = false;
	stream_schedule_delivery(s);
	f->caller_stream = NULL;
	free_call_if_done(f);
}

/*
 * Forwards the call, retries it, handles it locally or fails it, depending on who the leader is
 * now.
 */
static void recheck_leader(struct forwarded_call *f)
{
	struct rpc_server *server = f->server;
	struct sw_error err = {0};
	struct rpc_channel *leader = server->options.leader_channel(server->options.arg, &err);
	bool we_are_leader = leader == NULL && err.code == 0, timed_out;

	if (f->caller_stream == NULL || !stream_can_send(f->caller_stream))
		return;
	if (f->upstream_stream != NULL) {
		/* A former leader may be unreachable, so don't wait for its answer. */
		if (we_are_leader || (leader != NULL && leader != f->upstream_channel))
			rpc_stream_cancel(f->upstream_stream);
		return;
	}
	timed_out = f->wait_reason.code != 0 && uv_now(server->reactor.loop) >= f->give_up_at_ms;
	if (we_are_leader) {
		handle_locally(f);
	} else if (!f->half_closed) {
		return; /* caller_on_half_close checks again */
	} else if (leader != NULL && !timed_out) {
		start_upstream_call(f, leader);
	} else if (timed_out) {
		finish_forwarded_call(f, &f->wait_reason);
	} else {
		f->wait_reason = err;
		sw_timer_set(&server->leader_poll_timer, LEADER_POLL_MS);
	}
}

static int count_call_and_check_limits(struct forwarded_call *f, struct sw_error *err)
{
	size_t n_calls_from_caller = adjust_call_count(f, 1),
	       max_calls = max_calls_for_caller(rpc_stream_peer(f->caller_stream));

	if (f->server->n_forwarded_calls > MAX_FORWARDED_CALLS)
		return sw_fail(err, SW_EFULL, "already forwarding %d calls to the leader",
			       MAX_FORWARDED_CALLS);
	if (n_calls_from_caller > max_calls)
		return sw_fail(err, SW_EFULL,
			       "%zu calls from %s to the leader are already in progress", max_calls,
			       f->caller_key);
	return 0;
}

void forward_to_leader(struct rpc_stream *s)
{
	uint64_t now = uv_now(s->reactor->loop);
	struct forwarded_call *f = forwarded_call_new(s);
	struct sw_error err;

	f->server = s->server;
	f->caller_key = make_caller_key(rpc_stream_peer(s));
	f->server->n_forwarded_calls++;
	sw_list_append(&s->server->forwarded_calls, &f->link);
	if (count_call_and_check_limits(f, &err) != 0) {
		finish_forwarded_call(f, &err);
		return;
	}
	f->give_up_at_ms = now + f->server->leader_wait_ms;
	/*
	 * Give up shortly before the caller's deadline, so that the caller gets the reason instead
	 * of a bare timeout.
	 */
	if (s->deadline_ms != 0 && s->deadline_ms < f->give_up_at_ms + DEADLINE_MARGIN_MS)
		f->give_up_at_ms = s->deadline_ms > now + DEADLINE_MARGIN_MS
					   ? s->deadline_ms - DEADLINE_MARGIN_MS
					   : now;
	recheck_leader(f);
}

void forwarding_recheck_leader(struct rpc_server *s)
{
	sw_list_each_safe (l, &s->forwarded_calls)
		recheck_leader(sw_list_entry(l, struct forwarded_call, link));
}

void forwarding_abort_waiting_calls(struct rpc_server *s)
{
	struct sw_error err;

	sw_fail(&err, SW_EUNAVAIL, "this manager is stopping: try another manager");
	sw_list_each_safe (l, &s->forwarded_calls) {
		struct forwarded_call *f = sw_list_entry(l, struct forwarded_call, link);

		if (f->upstream_stream == NULL && f->caller_stream != NULL)
			finish_forwarded_call(f, &err);
	}
}
