/*
 * Serves the WebSocket of one open dashboard page. The session checks the access key in the page's
 * first message (the "hello"), and then relays the page's calls to a manager. Replies from the
 * manager are paused whenever the page can't keep up.
 */
#include "base/list.h"
#include "base/loop.h"
#include "base/str.h"
#include "cli/dashboard/access_control.h"
#include "cli/dashboard/internal.h"
#include "cli/dashboard/specs.h"
#include "cli/dashboard/undo_call.h"
#include "cli/dashboard/websocket.h"
#include "proto/data/volume_group.h"
#include "proto/deploy/plan.h"
#include "proto/msg.h"
#include "proto/msg_json.h"

#include <openssl/crypto.h>
#include <stdio.h>

enum {
	HELLO_BYTES_MAX = 256,
	MESSAGE_BYTES_MAX = 8 << 20,
	HELLO_TIMEOUT_MS = 30000,
	UNARY_TIMEOUT_MS = 30000,
	WARNING_INTERVAL_MS = 5000,
	CALLS_MAX = 64,
	LOAD_JOBS_MAX = 4,
	/* WebSocket close codes. */
	CLOSE_MALFORMED = 1008,
	CLOSE_WRONG_KEY = 4001,
};

struct browser_session {
	struct dashboard *dashboard;
	struct http_request *request; /* NULL once the connection has ended */
	struct websocket *socket;
	struct rpc_channel *manager; /* NULL until the page has sent the right key */
	struct sw_timer hello_timer;
	struct sw_list calls;
	size_t n_calls;
	struct sw_refcount refcount; /* keeps the session alive until its calls and jobs end */
	bool paused;                 /* the page is not reading fast enough */
};

/* A call that was forwarded to a manager. */
struct browser_call {
	struct sw_list link;
	struct browser_session *session;
	json_int_t id;
	struct rpc_stream *stream;
	Pb__Kind list_kind; /* for List: the kind of object requested */
};

typedef json_t *load_fn(const struct dashboard_config *config, const json_t *request,
			struct sw_error *err);

/*
 * A LoadStack, PrepareRollback or Undo call in progress. These are not forwarded to a manager:
 * swarmctl takes their steps itself, on a separate thread.
 */
struct load_job {
	load_fn *run;
	struct sw_job job;
	struct browser_session *session;
	json_int_t id;
	json_t *request, *reply;
	struct sw_error status;
};

/* ---- to the page ---- */

static void session_set_paused(struct browser_session *s, bool paused)
{
	s->paused = paused;
	http_set_paused(s->request, paused);
	sw_list_each (l, &s->calls)
		rpc_stream_set_paused(sw_list_entry(l, struct browser_call, link)->stream, paused);
}

static void session_write(void *arg, const void *p, size_t n)
{
	struct browser_session *s = arg;

	if (s->request != NULL && !http_write(s->request, p, n) && !s->paused)
		session_set_paused(s, true);
}

/* Sends {"id": id, field: value} to the page. Takes ownership of `owned_value`. */
static void session_send(struct browser_session *s, json_int_t id, const char *field,
			 json_t *owned_value)
{
	sw_autojson json_t *frame = json_pack("{sI so}", "id", id, field, owned_value);
	sw_autofree char *text = json_dumps(frame, JSON_COMPACT);

	websocket_send(s->socket, text);
}

/*
 * Ends one of the page's calls. If `owned_message` is given, it is sent as the final reply and the
 * call succeeds. Otherwise the call ends with `status`.
 */
static void session_end_call(struct browser_session *s, json_int_t id, json_t *owned_message,
			     const struct sw_error *status)
{
	if (owned_message != NULL)
		session_send(s, id, "message", owned_message);
	session_send(s, id, "end",
		     owned_message != NULL || status->code == 0
			     ? json_object()
			     : json_pack("{ss so}", "code", sw_code_name(status->code), "message",
					 msg_json_string(status->msg)));
}

/* ---- calls to a manager ---- */

static json_t *object_to_json(Pb__Kind kind, const ProtobufCBinaryData *packed)
{
	const ProtobufCMessageDescriptor *type = descriptor_if_kind_is_allowed(kind);
	sw_automsg ProtobufCMessage *object =
		type != NULL ? msg_unpack(type, packed->data, packed->len) : NULL;

	return object != NULL ? msg_to_json(object) : json_null();
}

static json_t *data_list_to_json(const Pb__DataListReply *list)
{
	json_t *json = msg_to_json(&list->base);

	for (size_t i = 0; i < list->n_items; i++) {
		sw_autofree char *name = member_display_name(list->items[i]->name);

		json_object_set_new(json_array_get(json_object_get(json, "items"), i), "name",
				    msg_json_string(name));
	}
	return json;
}

/* Each reason in a plan gets its phrase. */
static json_t *reply_to_json(const ProtobufCMessage *m)
{
	if (m->descriptor == &pb__data_list_reply__descriptor)
		return data_list_to_json((const Pb__DataListReply *)m);
	if (m->descriptor != &pb__stack_apply_reply__descriptor)
		return msg_to_json(m);
	const Pb__StackApplyReply *reply = (const Pb__StackApplyReply *)m;
	json_t *json = msg_to_json(&reply->base);

	for (size_t i = 0; i < reply->n_plan; i++)
		json_object_set_new(json_array_get(json_object_get(json, "plan"), i), "why",
				    json_string(plan_reason(reply->plan[i]->reason)->phrase));
	return json;
}

/*
 * Replies to List and Watch contain protobuf-encoded objects. The page can't decode those, so they
 * are converted to JSON here.
 */
static void call_on_message(struct rpc_stream *stream, const ProtobufCMessage *m, void *arg)
{
	const Pb__WatchEvent *event = (const Pb__WatchEvent *)m;
	const Pb__ListReply *list = (const Pb__ListReply *)m;
	json_t *message = reply_to_json(m);
	struct browser_call *c = arg;

	(void)stream;
	if (m->descriptor == &pb__watch_event__descriptor)
		json_object_set_new(message, "object", object_to_json(event->kind, &event->object));
	for (size_t i = 0; m->descriptor == &pb__list_reply__descriptor && i < list->n_objects; i++)
		json_array_set_new(json_object_get(message, "objects"), i,
				   object_to_json(c->list_kind, &list->objects[i]));
	session_send(c->session, c->id, "message", message);
}

static void call_on_end(struct rpc_stream *stream, const struct sw_error *status, void *arg)
{
	sw_autofree struct browser_call *c = arg;

	(void)stream;
	sw_list_remove(&c->link);
	c->session->n_calls--;
	session_end_call(c->session, c->id, NULL, status);
	sw_refcount_release(&c->session->refcount);
}

static const struct rpc_method *find_method(const struct dashboard_config *config, const char *name)
{
	for (size_t i = 0; i < config->n_methods; i++)
		if (sw_streq(strrchr(config->methods[i].path, '/') + 1, name))
			return &config->methods[i];
	return NULL;
}

static int check_may_write(const struct browser_session *s, struct sw_error *err)
{
	if (!s->dashboard->config.allow_writes)
		return sw_fail(err, SW_EDENIED,
			       "this page is read-only: start \"swarmctl dashboard\" with --write");
	return 0;
}

static int call_start(struct browser_session *s, json_int_t id, const char *method_name,
		      const json_t *message, struct sw_error *err)
{
	static const struct rpc_stream_ops ops = {.on_message = call_on_message,
						  .on_end = call_on_end};
	const struct rpc_method *method = find_method(&s->dashboard->config, method_name);
	sw_automsg ProtobufCMessage *request = NULL;
	struct browser_call *c;

	if (method != NULL && (request = msg_from_json(method->request_type, message, err)) == NULL)
		return err->code;
	if (method == NULL || access_policy_for_call(method_name, request) == ALLOW_NEVER)
		return sw_fail(err, SW_EDENIED, "the dashboard does not allow this call to %s",
			       method_name);
	if (access_policy_for_call(method_name, request) == ALLOW_IN_WRITE_MODE &&
	    check_may_write(s, err) != 0)
		return err->code;
	if (s->n_calls == CALLS_MAX)
		return sw_fail(err, SW_EFULL, "this page already has %d open calls", CALLS_MAX);
	c = sw_new(struct browser_call);
	c->session = s;
	c->id = id;
	if (method->request_type == &pb__list_request__descriptor)
		c->list_kind = ((const Pb__ListRequest *)request)->kind;
	c->stream = rpc_call(s->manager, method, method->kind == RPC_UNARY ? UNARY_TIMEOUT_MS : 0,
			     &ops, c);
	sw_list_append(&s->calls, &c->link);
	s->n_calls++;
	sw_refcount_acquire(&s->refcount);
	if (s->paused)
		rpc_stream_set_paused(c->stream, true);
	if (rpc_stream_send(c->stream, request))
		rpc_stream_half_close(c->stream);
	else
		rpc_stream_cancel(c->stream);
	return 0;
}

static void call_cancel(struct browser_session *s, json_int_t id)
{
	sw_list_each (l, &s->calls)
		if (sw_list_entry(l, struct browser_call, link)->id == id)
			rpc_stream_cancel(sw_list_entry(l, struct browser_call, link)->stream);
}

/* ---- stack files ---- */

static void load_job_run(struct sw_job *job)
{
	struct load_job *load = container_of(job, struct load_job, job);

	load->reply = load->run(&load->session->dashboard->config, load->request, &load->status);
}

static void load_job_on_done(struct sw_job *job)
{
	sw_autofree struct load_job *load = container_of(job, struct load_job, job);

	load->session->dashboard->n_load_jobs--;
	json_decref(load->request);
	session_end_call(load->session, load->id, load->reply, &load->status);
}

static int load_job_start(struct browser_session *s, json_int_t id, load_fn *run,
			  const json_t *message, struct sw_error *err)
{
	struct load_job *load;

	if (s->dashboard->n_load_jobs == LOAD_JOBS_MAX)
		return sw_fail(err, SW_EFULL,
			       "other stack files or undos are still being worked on: try again");
	s->dashboard->n_load_jobs++;
	load = sw_new(struct load_job);
	*load = (struct load_job){
		.run = run, .session = s, .id = id, .request = json_deep_copy(message)};
	sw_job_start_on_own_thread(&load->job, s->dashboard->config.loop, &s->refcount,
				   load_job_run, load_job_on_done);
	return 0;
}

/* ---- from the page ---- */

static void session_handle_hello(struct browser_session *s, const json_t *frame)
{
	const char *key = json_string_value(json_object_get(frame, "key")) ?: "";
	struct dashboard *d = s->dashboard;
	sw_autofree char *manager_name = NULL;

	if (strlen(key) != strlen(d->access_key) ||
	    CRYPTO_memcmp(key, d->access_key, sizeof d->access_key) != 0) {
		if (uv_now(d->config.loop) >= d->next_warning_ms) {
			fputs("warning: refused a connection with the wrong key: "
			      "it came from an old tab or from someone else on this host\n",
			      stderr);
			d->next_warning_ms = uv_now(d->config.loop) + WARNING_INTERVAL_MS;
		}
		websocket_close(s->socket, CLOSE_WRONG_KEY);
		return;
	}
	sw_timer_stop(&s->hello_timer);
	websocket_set_max_message_bytes(s->socket, MESSAGE_BYTES_MAX);
	/* "attempt" counts the page's earlier connections. Each retry selects the next manager. */
	s->manager = d->config.connect(
		d->config.arg, (size_t)json_integer_value(json_object_get(frame, "attempt")),
		&manager_name);
	session_send(s, 0 /* id */, "hello",
		     json_pack("{sb so}", "write", d->config.allow_writes, "manager",
			       msg_json_string(manager_name)));
}

static void session_on_text(void *arg, const char *text, size_t n)
{
	sw_autojson json_t *frame = json_loadb(text, n, JSON_REJECT_DUPLICATES, NULL);
	const char *method_name = json_string_value(json_object_get(frame, "call"));
	json_int_t id = json_integer_value(json_object_get(frame, "id"));
	const json_t *message = json_object_get(frame, "message");
	struct browser_session *s = arg;
	struct sw_error err = {0};
	int rc = 0;

	if (s->manager == NULL)
		session_handle_hello(s, frame);
	else if (json_is_true(json_object_get(frame, "cancel")))
		call_cancel(s, id);
	else if (method_name == NULL || id <= 0)
		websocket_close(s->socket, CLOSE_MALFORMED);
	else if (sw_streq(method_name, "DiffSpecs"))
		session_end_call(s, id, dashboard_diff_specs(message, &err), &err);
	else if (sw_streq(method_name, "LoadStack"))
		rc = load_job_start(s, id, dashboard_load_stack, message, &err);
	else if (sw_streq(method_name, "PrepareRollback"))
		rc = load_job_start(s, id, dashboard_prepare_rollback, message, &err);
	else if (sw_streq(method_name, "Undo")) /* even its plan may load a release from a backup */
		rc = check_may_write(s, &err)
			     ?: load_job_start(s, id, dashboard_undo, message, &err);
	else
		rc = call_start(s, id, method_name, message, &err);
	if (rc != 0)
		session_end_call(s, id, NULL, &err);
}

/* ---- the connection ---- */

static void session_on_data(struct http_request *r, const void *p, size_t n, void *arg)
{
	if (!websocket_feed(((struct browser_session *)arg)->socket, p, n))
		http_finish(r);
}

static void session_on_data_end(struct http_request *r, void *arg)
{
	(void)arg;
	http_finish(r);
}

static void session_on_writable(struct http_request *r, void *arg)
{
	(void)r;
	session_set_paused(arg, false);
}

static void session_on_hello_timeout(struct sw_timer *t)
{
	http_abort(container_of(t, struct browser_session, hello_timer)->request);
}

static void session_free(struct sw_refcount *refcount)
{
	struct browser_session *s = container_of(refcount, struct browser_session, refcount);

	websocket_free(s->socket);
	free(s);
}

static void session_on_disconnect(struct http_request *r, void *arg)
{
	struct browser_session *s = arg;

	(void)r;
	s->request = NULL;
	sw_list_each (l, &s->calls)
		rpc_stream_cancel(sw_list_entry(l, struct browser_call, link)->stream);
	if (s->manager != NULL)
		rpc_channel_close(s->manager, NULL, NULL);
	sw_timer_close(&s->hello_timer);
	sw_refcount_call_when_zero(&s->refcount, session_free);
}

void dashboard_start_session(struct dashboard *d, struct http_request *r)
{
	static const struct websocket_ops socket_ops = {session_on_text, session_write};
	static const struct http_request_ops request_ops = {
		.on_data = session_on_data,
		.on_data_end = session_on_data_end,
		.on_writable = session_on_writable,
		.on_end = session_on_disconnect,
	};
	struct browser_session *s = sw_new(struct browser_session);

	s->dashboard = d;
	s->request = r;
	s->socket = websocket_new(&socket_ops, s, HELLO_BYTES_MAX);
	sw_list_init(&s->calls);
	sw_timer_init(&s->hello_timer, d->config.loop, &s->refcount, session_on_hello_timeout);
	sw_timer_set(&s->hello_timer, HELLO_TIMEOUT_MS);
	http_set_ops(r, &request_ops, s);
}
