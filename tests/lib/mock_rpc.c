/*
 * Replaces proto/rpc. Transcripts (test scripts) refer to streams by label; an outgoing call has
 * the label ADDRESS/METHOD. Incoming calls go straight to their handlers. Unlike the real server,
 * the mock never routes them to the leader.
 */
#include "base/assert.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"
#include "proto/rpc/dialer.h"
#include "tests/lib/mock.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

#include <stdio.h>

struct rpc_channel {
	struct sw_list link;
	struct rpc_channel_options options;
	char address[160];
	bool is_down;
};

struct rpc_stream {
	struct sw_list link;
	char label[200];
	const struct rpc_method *method;
	struct rpc_channel *channel; /* NULL for incoming calls */
	struct rpc_peer peer;
	struct rpc_stream_ops ops;
	void (*on_reply)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *arg;
	int send_capacity; /* how many more messages can be sent; negative for no limit */
	uint64_t deadline_ms;
	bool ended, paused, waiting_for_capacity;
	struct sw_error status;
};

static struct rpc_server {
	struct rpc_server_options options;
	struct rpc_method_table tables[16];
	/*
	 * The remaining fields describe the next incoming call. They are set by mock_rpc_set_caller
	 * and mock_rpc_set_send_capacity.
	 */
	struct rpc_peer caller;
	struct sw_id_text caller_name;
	bool is_forwarded;
	int send_capacity;
} server;

static struct sw_list streams = {&streams, &streams}, channels = {&channels, &channels};
static const struct sw_error canceled_status = {.code = SW_ECANCELED, .msg = "canceled"};
/* role_names[i] is the name of the role whose value in enum rpc_role is 1 << i. */
static const char *const role_names[] = {"anyone",   "worker", "manager",
					 "operator", "local",  "viewer"};

/* ---- streams ---- */

static struct rpc_stream *stream_new(const struct rpc_method *m)
{
	struct rpc_stream *s = sw_new(struct rpc_stream);

	s->method = m;
	s->send_capacity = -1;
	sw_list_append(&streams, &s->link);
	return s;
}

static void stream_on_ended(void *arg)
{
	struct rpc_stream *s = arg;

	if (s->on_reply != NULL)
		s->on_reply(NULL, &s->status, s->arg);
	if (s->ops.on_end != NULL)
		s->ops.on_end(s, &s->status, s->arg);
	free(s);
}

static void end_stream(struct rpc_stream *s, struct sw_error status)
{
	if (s->ended)
		return;
	s->ended = true;
	s->status = status;
	sw_list_remove(&s->link);
	mock_loop_defer(stream_on_ended, s);
}

/* Cancels the calls on a channel, or all incoming calls if `c` is NULL. */
static void cancel_streams(const struct rpc_channel *c)
{
	sw_list_each_safe (l, &streams) {
		struct rpc_stream *s = sw_list_entry(l, struct rpc_stream, link);

		if (s->channel == c)
			end_stream(s, canceled_status);
	}
}

void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	s->ops = ops != NULL ? *ops : (struct rpc_stream_ops){0};
	s->arg = arg;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	if (s->send_capacity == 0) {
		s->waiting_for_capacity = true;
		return false;
	}
	s->send_capacity--;
	mock_print_message(s->label, m);
	return true;
}

bool rpc_stream_send_packed(struct rpc_stream *s, const void *p, size_t n)
{
	sw_automsg ProtobufCMessage *m = msg_unpack(s->method->reply_type, p, n);

	SW_ASSERT(m != NULL);
	return rpc_stream_send(s, m);
}

/* The mock has no queue, so this function returns 1 if the stream is full and 0 otherwise. */
size_t rpc_stream_queued_bytes(const struct rpc_stream *s)
{
	return s->send_capacity == 0;
}

uint32_t rpc_stream_peer_release(const struct rpc_stream *s)
{
	(void)s;
	return newest_supported_format;
}

void rpc_stream_notify_when_empty(struct rpc_stream *s)
{
	s->waiting_for_capacity = true;
}

void rpc_stream_half_close(struct rpc_stream *s)
{
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	mock_print("%s is canceled", s->label);
	end_stream(s, canceled_status);
}

void rpc_stream_set_paused(struct rpc_stream *s, bool paused)
{
	if (paused != s->paused)
		mock_print("%s is %s", s->label, paused ? "paused" : "resumed");
	s->paused = paused;
}

const struct rpc_peer *rpc_stream_peer(const struct rpc_stream *s)
{
	return &s->peer;
}

uint64_t rpc_stream_deadline(const struct rpc_stream *s)
{
	return s->deadline_ms;
}

const char *rpc_stream_metadata(const struct rpc_stream *s, const char *name)
{
	return server.is_forwarded && sw_streq(name, "swarm-forwarded") ? "1" : NULL;
}

void rpc_forward(struct rpc_stream *s, struct rpc_channel *to, const ProtobufCMessage *first)
{
	mock_print("%s is forwarded to %s", s->label, to->address);
	rpc_stream_set_ops(s, NULL, NULL);
	end_stream(s, canceled_status);
}

void rpc_stream_finish(struct rpc_stream *s, const struct sw_error *err)
{
	if (err != NULL && err->code != 0)
		mock_print("%s ! %s %s", s->label, sw_code_name(err->code), err->msg);
	else
		mock_print("%s ends", s->label);
	end_stream(s, (struct sw_error){0});
}

void rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *m)
{
	mock_print_message(s->label, m);
	end_stream(s, (struct sw_error){0});
}

/* ---- the server ---- */

struct rpc_server *rpc_server_new(uv_loop_t *loop, const struct rpc_server_options *o)
{
	server = (struct rpc_server){.options = *o, .send_capacity = -1};
	server.caller = (struct rpc_peer){.role = RPC_ROLE_LOCAL, .name = "", .address = "unix"};
	for (size_t i = 0; o->tables[i].methods != NULL; i++)
		server.tables[i] = o->tables[i];
	return &server;
}

int rpc_server_listen_tls(struct rpc_server *s, const char *address, struct rpc_tls *tls,
			  struct sw_error *err)
{
	mock_print("listen on %s for messages of up to %zu MiB", address,
		   s->options.max_message_bytes >> 20);
	return 0;
}

int rpc_server_listen_unix(struct rpc_server *s, const char *path, unsigned mode,
			   struct sw_error *err)
{
	mock_print("listen on %s with mode %o", path, mode);
	return 0;
}

void rpc_server_leader_changed(struct rpc_server *s)
{
	mock_print("calls to the leader are retried");
}

void rpc_server_recheck_admission(struct rpc_server *s)
{
	mock_print("the manager rechecks its connections");
}

void rpc_server_close(struct rpc_server *s, uint64_t grace_ms, void (*cb)(void *), void *arg)
{
	mock_print("the server closes within %d ms", (int)grace_ms);
	cancel_streams(NULL);
	mock_loop_defer(cb, arg);
}

/* ---- channels ---- */

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	struct rpc_channel *c = sw_new(struct rpc_channel);

	SW_ASSERT(o->tls != NULL && !o->allow_any_node);
	c->options = *o;
	snprintf(c->address, sizeof c->address, "%s", o->address);
	sw_list_append(&channels, &c->link);
	mock_print("connect to %s, which must be %s%s", c->address,
		   o->node_id != 0 ? sw_id_format(o->node_id).text : "a manager",
		   o->fail_fast ? " (fail fast)" : "");
	return c;
}

void rpc_channel_keep_connected(struct rpc_channel *c, bool keep)
{
}

void rpc_dialer_init(struct rpc_dialer *d)
{
	sw_list_init(&d->queue);
}

/* A scripted channel never waits for its turn. */
bool rpc_dialer_is_behind(const struct rpc_dialer *d)
{
	(void)d;
	return false;
}

bool rpc_channel_is_up(const struct rpc_channel *c)
{
	return !c->is_down;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	mock_print("disconnect from %s", c->address);
	cancel_streams(c);
	sw_list_remove(&c->link);
	mock_loop_defer(free, c);
	if (cb != NULL)
		mock_loop_defer(cb, arg);
}

void rpc_channel_close_with(struct rpc_channel *c, const struct sw_error *reason,
			    void (*cb)(void *), void *arg)
{
	mock_print("end the calls: %s", reason->msg);
	rpc_channel_close(c, cb, arg);
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	struct rpc_stream *s = stream_new(m);

	s->channel = c;
	snprintf(s->label, sizeof s->label, "%s%s", c->address, strrchr(m->path, '/'));
	rpc_stream_set_ops(s, ops, arg);
	if (timeout_ms != 0)
		mock_print("%s has a deadline of %d ms", s->label, (int)timeout_ms);
	return s;
}

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *reply, const struct sw_error *status,
			       void *arg),
		    void *arg)
{
	struct rpc_stream *s = rpc_call(c, m, timeout_ms, NULL, arg);

	s->on_reply = cb;
	mock_print_message(s->label, request);
}

/* ---- TLS ---- */

int rpc_tls_renew(struct rpc_tls *t, const char *cert, const char *key, const char *ca,
		  struct sw_error *err)
{
	struct pki_cert_info cert_info;

	SW_ASSERT(pki_cert_info_from_pem(cert, &cert_info, err) == 0);
	mock_print("TLS uses a certificate with %d s left",
		   (int)((cert_info.not_after_ms - sw_wall_ms()) / 1000));
	return 0;
}

struct rpc_tls *rpc_tls_new(const char *cert, const char *key, const char *ca, struct sw_error *err)
{
	return sw_alloc(1);
}

void rpc_tls_unref(struct rpc_tls *t)
{
	free(t);
}

/* ---- commands that transcripts can run ---- */

static _Noreturn void abort_not_found(const char *kind, const char *name)
{
	fprintf(stderr, "no such %s: %s\n", kind, name);
	abort();
}

static const struct rpc_method *find_method(const char *name, void **ret_arg)
{
	for (const struct rpc_method_table *t = server.tables; t->methods != NULL; t++)
		for (const struct rpc_method *m = t->methods; m->path != NULL; m++)
			if (sw_streq(strrchr(m->path, '/') + 1, name)) {
				*ret_arg = t->arg;
				return m;
			}
	abort_not_found("method", name);
}

/* Returns the oldest stream with this label. */
static struct rpc_stream *find_stream(const char *label)
{
	sw_list_each (l, &streams)
		if (sw_streq(sw_list_entry(l, struct rpc_stream, link)->label, label))
			return sw_list_entry(l, struct rpc_stream, link);
	abort_not_found("stream", label);
}

/* Sets the caller of later incoming calls. `args` is "ROLE [NODE [forwarded]]". */
void mock_rpc_set_caller(char *args)
{
	const char *role = transcript_next_word(&args), *node = transcript_next_word(&args);

	for (size_t i = 0; i < SW_COUNT(role_names); i++)
		if (sw_streq(role, role_names[i]))
			server.caller.role = 1 << i;
	server.caller.node_id = *node != 0 ? msg_text_parse_id(node) : 0;
	server.caller_name = sw_id_format(server.caller.node_id);
	server.caller.name = server.caller_name.text;
	server.is_forwarded = sw_streq(args, "forwarded");
}

void mock_rpc_call(const char *label, const char *method, const ProtobufCMessage *request)
{
	void *arg;
	struct rpc_stream *s = stream_new(find_method(method, &arg));
	struct sw_error err;

	snprintf(s->label, sizeof s->label, "%s", label);
	s->peer = server.caller;
	s->send_capacity = server.send_capacity;
	server.send_capacity = -1;
	if (s->peer.node_id != 0 &&
	    server.options.admit_peer(server.options.arg, &s->peer, &err) != 0)
		rpc_stream_finish(s, &err);
	else
		s->method->handle(s, s->method->kind & RPC_CLIENT_STREAM ? NULL : request, arg);
}

void mock_rpc_call_from_text(char *args)
{
	const char *label = transcript_next_word(&args), *method = transcript_next_word(&args);
	void *arg;
	sw_automsg ProtobufCMessage *request =
		msg_text_read(find_method(method, &arg)->request_type, args);

	mock_rpc_call(label, method, request);
}

/* `args` is "LABEL MESSAGE". Delivers the message as if the stream's peer had sent it. */
void mock_rpc_deliver_message(char *args)
{
	struct rpc_stream *s = find_stream(transcript_next_word(&args));
	sw_automsg ProtobufCMessage *m = msg_text_read(
		s->channel != NULL ? s->method->reply_type : s->method->request_type, args);

	if (s->on_reply == NULL) {
		s->ops.on_message(s, m, s->arg);
		return;
	}
	end_stream(s, (struct sw_error){0});
	s->on_reply(m, &s->status, s->arg);
	s->on_reply = NULL;
}

void mock_rpc_half_close(char *args)
{
	struct rpc_stream *s = find_stream(args);

	s->ops.on_half_close(s, s->arg);
}

void mock_rpc_end_stream(char *args)
{
	struct rpc_stream *s = find_stream(transcript_next_word(&args));

	end_stream(s, mock_parse_error(args));
}

/*
 * `args` is "N [LABEL [silently]]". Allows N more messages to be sent on the stream LABEL, or on
 * the next incoming call if there is no LABEL. With "silently", on_writable is not called.
 */
void mock_rpc_set_send_capacity(char *args)
{
	int send_capacity = atoi(transcript_next_word(&args));
	struct rpc_stream *s;

	if (*args == 0) {
		server.send_capacity = send_capacity;
		return;
	}
	s = find_stream(transcript_next_word(&args));
	s->send_capacity = send_capacity;
	if (send_capacity != 0 && !sw_streq(args, "silently") && s->waiting_for_capacity &&
	    s->ops.on_writable != NULL) {
		s->waiting_for_capacity = false;
		s->ops.on_writable(s, s->arg);
	}
}

void mock_rpc_set_deadline(char *args)
{
	struct rpc_stream *s = find_stream(transcript_next_word(&args));

	s->deadline_ms = sw_mono_ms() + strtoull(args, NULL, 10);
}

void mock_rpc_disconnect(char *args)
{
	const char *address = transcript_next_word(&args);
	struct sw_error reason = mock_parse_error(args);

	sw_list_each (l, &channels) {
		struct rpc_channel *c = sw_list_entry(l, struct rpc_channel, link);

		if (!sw_streq(c->address, address))
			continue;
		c->is_down = true;
		if (c->options.on_state_change != NULL)
			c->options.on_state_change(c, false, &reason, c->options.arg);
	}
}

/*
 * `args` is an address. Each channel to that address comes up, unless its admit_peer callback
 * refuses the peer. Use mock_rpc_set_caller beforehand to set the peer's identity.
 */
void mock_rpc_complete_handshake(char *args)
{
	sw_list_each (l, &channels) {
		struct rpc_channel *c = sw_list_entry(l, struct rpc_channel, link);
		struct rpc_peer peer = server.caller;
		struct sw_error err;

		if (!sw_streq(c->address, args))
			continue;
		c->is_down = c->options.admit_peer != NULL &&
			     c->options.admit_peer(c->options.arg, &peer, &err) != 0;
		if (c->is_down)
			mock_print("%s is refused: %s", args, err.msg);
		else if (c->options.on_state_change != NULL)
			c->options.on_state_change(c, true, &(struct sw_error){0}, c->options.arg);
	}
}

/* Prints each of the server's methods, the roles that may call it, and where it is handled. */
void mock_rpc_print_methods(char *args)
{
	static const char *const routes[] = {"any manager", "the leader",
					     "the leader, with retries"};

	for (const struct rpc_method_table *t = server.tables; t->methods != NULL; t++)
		for (const struct rpc_method *m = t->methods; m->path != NULL; m++) {
			sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(200);

			for (size_t i = 0; i < SW_COUNT(role_names); i++)
				if (m->roles & 1u << i)
					sw_buf_addf(&text, " %s", role_names[i]);
			if (m->max_request_bytes != 0)
				sw_buf_addf(&text, " (%zu KiB)", m->max_request_bytes >> 10);
			mock_print("%s:%s -> %s", strrchr(m->path, '.') + 1, sw_buf_str(&text),
				   routes[m->routing]);
		}
}
