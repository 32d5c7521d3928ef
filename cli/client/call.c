/* Runs one call on a channel that is open: its messages, its signals, and why it is slow. */
#include "base/buf.h"
#include "cli/client/internal.h"
#include "cli/client/warning.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/operator/client_release.h"

#include <signal.h>
#include <stdatomic.h>

enum { SLOW_CALL_THRESHOLD_MS = 2000, QUORUM_QUERY_TIMEOUT_MS = 1000 };
enum { SEND_HIGH_WATER_BYTES = 256 * 1024 }; /* half of the send queue's limit */

static void close_handle(void *h)
{
	if (!uv_is_closing(h))
		uv_close(h, NULL);
}

static void warn_if_outdated(uint32_t server_release)
{
	static atomic_flag has_warned = ATOMIC_FLAG_INIT; /* a command may have several clients */

	if (server_release > newest_supported_format && !atomic_flag_test_and_set(&has_warned))
		cli_warn(CLIENT_OUTDATED_WARNING, format_version_text(newest_supported_format).text,
			 format_version_text(server_release).text);
}

static void client_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct client *c = arg;

	warn_if_outdated(rpc_stream_peer_release(s));
	link_watch_update(c);
	if (!c->canceled && c->ops->on_message != NULL)
		c->ops->on_message(m, c->arg);
}

static void client_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct client *c = arg;

	(void)s;
	if (c->status.code == 0 && !c->canceled)
		c->status = *status;
	c->finished = true;
	c->stream = NULL;
}

static void send_more(struct client *c)
{
	for (;;) {
		ProtobufCMessage *m = NULL;
		int rc;

		if (c->stream == NULL || c->canceled)
			return;
		rc = c->ops->next(&m, c->arg, &c->status);
		if (rc < 0) {
			rpc_stream_cancel(c->stream);
			return;
		}
		if (rc == CLIENT_NEXT_NOT_READY)
			return;
		if (rc == CLIENT_NEXT_END) {
			c->half_closed = true;
			rpc_stream_half_close(c->stream);
			return;
		}
		if (!rpc_stream_send(c->stream, m)) {
			sw_fail(&c->status, SW_EFULL, "the send queue is full");
			rpc_stream_cancel(c->stream);
			return;
		}
		/* Stop well below the queue's limit, so that the next message always fits. */
		if (rpc_stream_queued_bytes(c->stream) >= SEND_HIGH_WATER_BYTES)
			return;
	}
}

static void client_on_tick(uv_timer_t *t)
{
	struct client *c = t->data;

	if (c->ops->next != NULL && !c->half_closed && c->stream != NULL &&
	    rpc_stream_queued_bytes(c->stream) < SEND_HIGH_WATER_BYTES)
		send_more(c);
	if (!c->canceled && c->ops->on_tick != NULL)
		c->ops->on_tick(c->arg);
}

static void client_on_signal(uv_signal_t *s, int signum)
{
	struct client *c = s->data;

	(void)signum;
	c->interrupted = true;
	c->ops->on_interrupt(c->arg);
}

static void watch_signal(struct client *c, uv_signal_t *s, int signum)
{
	uv_signal_init(&c->loop, s);
	s->data = c;
	if (c->ops->on_interrupt != NULL)
		uv_signal_start(s, client_on_signal, signum);
}

void client_cancel_call(struct client *c)
{
	if (c->canceled)
		return;
	c->canceled = true;
	if (c->stream != NULL)
		rpc_stream_cancel(c->stream);
}

void client_warn_about_quorum(struct client *c)
{
	if (*c->quorum_warning == 0 || c->warned_about_quorum)
		return;
	c->warned_about_quorum = true;
	cli_warn("%s", c->quorum_warning);
}

static void client_on_slow_call(uv_timer_t *t);

/* For `status`, the cause is the answer. Other calls go on waiting, since a restart may follow. */
static void explain_silence(struct client *c)
{
	struct sw_error fault;

	if (!client_read_manager_fault(c, &fault)) {
		uv_timer_start(&c->slow_call_timer, client_on_slow_call, SLOW_CALL_THRESHOLD_MS, 0);
	} else if (c->method == METHOD_Overview) {
		c->status = fault;
		client_cancel_call(c);
	} else {
		cli_warn("%s", fault.msg);
	}
}

static void client_on_quorum_reply(const ProtobufCMessage *reply, const struct sw_error *status,
				   void *arg)
{
	const Pb__QuorumReply *r = (const Pb__QuorumReply *)reply;
	struct client *c = arg;
	struct sw_buf lost_names = {.max = 300};

	if (r == NULL && sw_code_is_retryable(status->code) && !c->is_remote && !c->finished &&
	    c->call_channel == c->manager_channel)
		explain_silence(c);
	if (r == NULL || r->n_lost_managers == 0 || c->finished || c->warned_about_quorum)
		return;
	for (size_t i = 0; i < r->n_lost_managers; i++) {
		if (i > 0)
			sw_buf_add_str(&lost_names, i + 1 < r->n_lost_managers ? ", " : " and ");
		sw_buf_add_str(&lost_names, r->lost_managers[i]);
	}
	snprintf(c->quorum_warning, sizeof c->quorum_warning,
		 "the managers have no majority: %s %s not answering. "
		 "To continue without %s, run: swarmctl cluster recover",
		 sw_buf_str(&lost_names), r->n_lost_managers == 1 ? "is" : "are",
		 r->n_lost_managers == 1 ? "it" : "them");
	sw_buf_fini(&lost_names);
	/* A manager that is only being tried may itself be the one that is cut off. */
	if (c->call_channel == c->manager_channel)
		client_warn_about_quorum(c);
}

/*
 * Managers delay calls while there is no leader, so a slow call may mean that they have lost their
 * quorum. This callback asks the manager whether that has happened, so that the user can be warned.
 */
static void client_on_slow_call(uv_timer_t *t)
{
	struct client *c = t->data;
	Pb__Empty request = PB__EMPTY__INIT;

	rpc_call_unary(c->call_channel, &cli_methods[METHOD_Quorum], &request.base,
		       QUORUM_QUERY_TIMEOUT_MS, client_on_quorum_reply, c);
}

int client_run_call(struct client *c, struct rpc_channel *ch, enum cli_method m,
		    const ProtobufCMessage *request, const struct client_stream_ops *ops, void *arg,
		    struct sw_error *err)
{
	static const struct rpc_stream_ops stream_ops = {.on_message = client_on_message,
							 .on_end = client_on_end};
	/* If ops->next is set, each tick polls it for messages, so ticks must be frequent. */
	uint64_t tick_ms = ops->next != NULL ? 1 : ops->tick_ms;
	/* The probe of a manager that is not yet chosen has a deadline of its own. */
	struct rpc_stream *started = request != NULL && ch == c->manager_channel
					     ? batch_take_stream(&c->batch, request)
					     : NULL;

	uv_update_time(&c->loop); /* the loop may have stood still for minutes, while ssh ran */
	c->ops = ops;
	c->arg = arg;
	c->finished = c->canceled = c->interrupted = c->half_closed = false;
	c->status = (struct sw_error){0};
	c->stream = started ?: rpc_call(ch, &cli_methods[m], ops->timeout_ms, &stream_ops, c);
	uv_timer_init(&c->loop, &c->tick_timer);
	c->tick_timer.data = c;
	if (tick_ms != 0)
		uv_timer_start(&c->tick_timer, client_on_tick, tick_ms, tick_ms);
	uv_timer_init(&c->loop, &c->slow_call_timer);
	c->slow_call_timer.data = c;
	c->call_channel = ch;
	c->method = m;
	/* The managers' methods come first in enum cli_method; the rest are the agent's. */
	if (m < MANAGER_METHOD_COUNT && !c->warned_about_quorum)
		uv_timer_start(&c->slow_call_timer, client_on_slow_call, SLOW_CALL_THRESHOLD_MS, 0);
	awaited_notice_start(c, request);
	watch_signal(c, &c->sigint, SIGINT);
	watch_signal(c, &c->sigterm, SIGTERM);
	if (started != NULL) {
		rpc_stream_set_ops(started, &stream_ops, c);
		rpc_stream_set_paused(started, false);
	} else if (request != NULL) {
		if (!rpc_stream_send(c->stream, request))
			sw_fail(&c->status, SW_ETOOBIG, "the request is too large to send");
		rpc_stream_half_close(c->stream);
	}
	while (!c->finished)
		uv_run(&c->loop, UV_RUN_ONCE);
	close_handle(&c->tick_timer);
	close_handle(&c->slow_call_timer);
	close_handle(&c->awaited.timer);
	close_handle(&c->sigint);
	close_handle(&c->sigterm);
	uv_run(&c->loop, UV_RUN_NOWAIT);
	if (c->status.code != 0 && c->refusal.code != 0 && ch == c->manager_channel)
		c->status = c->refusal;
	if (c->status.code != 0)
		*err = c->status;
	return c->status.code;
}

void client_save_first_reply(const ProtobufCMessage *m, void *arg)
{
	ProtobufCMessage **reply = arg;

	if (*reply == NULL)
		*reply = msg_clone(m);
}
