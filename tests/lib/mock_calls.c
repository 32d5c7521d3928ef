/*
 * Replaces the client side of proto/rpc in tests of HTTP handlers. A transcript (the test's script)
 * controls this mock. Each call is printed with the prefix ">", and stays open until a transcript
 * command ends the call.
 *
 * Two kinds of call are instead answered at once, without being printed:
 * - If the transcript has preset a reply for a method, every call to that method gets the reply.
 * - A call to the List method returns the objects that the transcript has stored.
 */
#include "base/assert.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/client.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/rpc/link.h"
#include "tests/lib/mock_client.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

#include <jansson.h>

enum { OBJECTS_MAX = 256, QUEUED_BYTES_MAX = 1 << 20 };

/* One call. The RPC layer represents every call as a stream. */
struct rpc_stream {
	struct sw_list link;
	const struct rpc_method *method;
	const char *method_name;
	char *label_suffix; /* the channel and timeout; printed only with the first message */
	struct rpc_stream_ops ops;
	void *arg;
	ProtobufCMessage *reply; /* delivered just before on_end is called */
	struct sw_error status;
	size_t queued_bytes;
	bool ended, paused, half_closed, awaits_writable;
};

static struct sw_list streams = {&streams, &streams};
static json_t *preset_replies; /* by method name; a JSON null disables the automatic reply */
static ProtobufCMessage *objects[OBJECTS_MAX]; /* the cluster's state, as the transcript set it */
static size_t n_objects;

static void deliver_stream_end(void *arg)
{
	struct rpc_stream *s = arg;

	SW_ASSERT(s->half_closed || (s->method->kind & RPC_CLIENT_STREAM) != 0);
	if (s->reply != NULL && s->ops.on_message != NULL)
		s->ops.on_message(s, s->reply, s->arg);
	if (s->ops.on_end != NULL)
		s->ops.on_end(s, &s->status, s->arg);
	msg_free(s->reply);
	free(s->label_suffix);
	free(s);
}

static void end_stream(struct rpc_stream *s, ProtobufCMessage *owned_reply)
{
	s->ended = true;
	s->reply = owned_reply;
	sw_list_remove(&s->link);
	mock_loop_defer(deliver_stream_end, s);
}

/* The ID is the first field of every kind of object. */
static uint64_t object_id(const ProtobufCMessage *object)
{
	return *(const uint64_t *)((const char *)object + object->descriptor->fields[0].offset);
}

static void reply_to_list(struct rpc_stream *s, const Pb__ListRequest *request)
{
	Pb__ListReply *reply = msg_new(&pb__list_reply__descriptor);

	reply->objects = sw_new_n(ProtobufCBinaryData, OBJECTS_MAX);
	for (size_t i = 0; i < n_objects; i++) {
		ProtobufCBinaryData *packed = &reply->objects[reply->n_objects];

		if (objects[i]->descriptor != client_descriptor_for_kind(request->kind) ||
		    (*request->ref != 0 &&
		     msg_text_parse_id(request->ref) != object_id(objects[i])))
			continue;
		packed->len = msg_pack(objects[i], &packed->data);
		reply->n_objects++;
	}
	end_stream(s, &reply->base);
}

/* ---- proto/rpc ---- */

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	struct rpc_stream *s = sw_new(struct rpc_stream);

	s->method = m;
	s->method_name = strrchr(m->path, '/') + 1;
	s->label_suffix = timeout_ms != 0
				  ? sw_asprintf(" (%s, %d s)", c->name, (int)(timeout_ms / 1000))
				  : sw_asprintf(" (%s)", c->name);
	rpc_stream_set_ops(s, ops, arg);
	sw_list_append(&streams, &s->link);
	return s;
}

void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	s->ops = ops != NULL ? *ops : (struct rpc_stream_ops){0};
	s->arg = arg;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	const json_t *preset = json_object_get(preset_replies, s->method_name);
	sw_autofree char *label = sw_asprintf("> %s%s", s->method_name, s->label_suffix);

	if (s->queued_bytes > QUEUED_BYTES_MAX)
		return false;
	*s->label_suffix = 0;
	if (json_is_string(preset))
		end_stream(s, msg_text_read(s->method->reply_type, json_string_value(preset)));
	else if (preset == NULL && sw_streq(s->method_name, "List"))
		reply_to_list(s, (const Pb__ListRequest *)m);
	else
		mock_print_message(label, m);
	return true;
}

size_t rpc_stream_queued_bytes(const struct rpc_stream *s)
{
	return s->queued_bytes;
}

uint32_t rpc_stream_peer_release(const struct rpc_stream *s)
{
	(void)s;
	return newest_supported_format;
}

void rpc_stream_notify_when_empty(struct rpc_stream *s)
{
	s->awaits_writable = true;
}

void rpc_stream_half_close(struct rpc_stream *s)
{
	s->half_closed = true;
	if (!s->ended && (s->method->kind & RPC_CLIENT_STREAM) != 0)
		mock_print("> %s is half-closed", s->method_name);
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	if (s->ended)
		return;
	mock_print("> %s is canceled", s->method_name);
	sw_fail(&s->status, SW_ECANCELED, "canceled");
	end_stream(s, NULL);
}

void rpc_stream_set_paused(struct rpc_stream *s, bool paused)
{
	if (paused != s->paused)
		mock_print("> %s is %s", s->method_name, paused ? "paused" : "resumed");
	s->paused = paused;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	mock_print("disconnect from the %s", c->name);
}

/* The next four functions are needed only to link cli/client. They are never called. */
struct rpc_link rpc_channel_link(const struct rpc_channel *c)
{
	abort();
}

void rpc_channel_probe(struct rpc_channel *c)
{
	abort();
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	abort();
}

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *reply, const struct sw_error *status,
			       void *arg),
		    void *arg)
{
	abort();
}

/* ---- transcript commands ---- */

/* Consumes a method's name from `args`, and returns the oldest open call of that method. */
static struct rpc_stream *find_stream_by_method(char **args)
{
	const char *name = transcript_next_word(args);

	sw_list_each (l, &streams)
		if (sw_streq(sw_list_entry(l, struct rpc_stream, link)->method_name, name))
			return sw_list_entry(l, struct rpc_stream, link);
	fprintf(stderr, "there is no open %s call (remaining arguments: \"%s\")\n", name, *args);
	abort();
}

void mock_calls_reset(void)
{
	SW_ASSERT(streams.next == &streams);
	json_decref(take_ptr(&preset_replies));
	while (n_objects > 0)
		msg_free(objects[--n_objects]);
}

void mock_calls_put_object(char *args)
{
	sw_autofree char *kind_name = sw_asprintf("KIND_%s", transcript_next_word(&args));
	int kind = protobuf_c_enum_descriptor_get_value_by_name(&pb__kind__descriptor, kind_name)
			   ->value;
	ProtobufCMessage *object = msg_text_read(client_descriptor_for_kind((Pb__Kind)kind), args);
	size_t i = 0;

	while (i < n_objects && object_id(objects[i]) != object_id(object))
		i++;
	SW_ASSERT(i < OBJECTS_MAX);
	if (i < n_objects)
		msg_free(objects[i]);
	else
		n_objects++;
	objects[i] = object;
}

void mock_calls_preset_reply(char *args)
{
	const char *name = transcript_next_word(&args);

	preset_replies = preset_replies ?: json_object();
	json_object_set_new(preset_replies, name, json_string(args));
}

void mock_calls_disable_auto_reply(char *args)
{
	preset_replies = preset_replies ?: json_object();
	json_object_set_new(preset_replies, args, json_null());
}

void mock_calls_send(char *args)
{
	struct rpc_stream *s = find_stream_by_method(&args);
	sw_automsg ProtobufCMessage *m = msg_text_read(s->method->reply_type, args);

	s->ops.on_message(s, m, s->arg);
}

void mock_calls_send_event(char *args)
{
	struct rpc_stream *s = find_stream_by_method(&args);
	sw_automsg ProtobufCMessage *event = msg_text_read(&pb__event__descriptor, args);
	sw_automsg Pb__WatchEvent *m = msg_new(&pb__watch_event__descriptor);

	m->kind = PB__KIND__KIND_EVENT;
	m->object.len = msg_pack(event, &m->object.data);
	s->ops.on_message(s, &m->base, s->arg);
}

void mock_calls_send_object(char *args)
{
	struct rpc_stream *s = find_stream_by_method(&args);
	sw_autofree char *kind_name = sw_asprintf("KIND_%s", transcript_next_word(&args));
	sw_automsg Pb__WatchEvent *m = msg_new(&pb__watch_event__descriptor);

	m->kind = (Pb__Kind)protobuf_c_enum_descriptor_get_value_by_name(&pb__kind__descriptor,
									 kind_name)
			  ->value;
	sw_automsg ProtobufCMessage *object =
		msg_text_read(client_descriptor_for_kind(m->kind), args);

	m->id = object_id(object);
	m->object.len = msg_pack(object, &m->object.data);
	s->ops.on_message(s, &m->base, s->arg);
}

void mock_calls_reply(char *args)
{
	struct rpc_stream *s = find_stream_by_method(&args);

	end_stream(s, msg_text_read(s->method->reply_type, args));
}

void mock_calls_end(char *args)
{
	struct rpc_stream *s = find_stream_by_method(&args);

	s->status = mock_parse_error(args);
	end_stream(s, NULL);
}

void mock_calls_set_queued_bytes(char *args)
{
	struct rpc_stream *s = find_stream_by_method(&args);

	s->queued_bytes = strtoul(args, NULL, 10);
	if (s->queued_bytes == 0 && s->awaits_writable) {
		s->awaits_writable = false;
		s->ops.on_writable(s, s->arg);
	}
}
