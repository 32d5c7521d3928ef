#include "tests/lib/canned.h"

#include "base/mem.h"
#include "base/str.h"
#include "tests/lib/msg_text.h"

#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <stdio.h>
#include <stdlib.h>

char *canned_next_line(const char **cursor, const char *keyword, const char *name)
{
	sw_autofree char *prefix = sw_asprintf("%s %s", keyword, name);

	while (**cursor != 0) {
		size_t n = strcspn(*cursor, "\n");
		const char *rest = sw_skip_prefix(*cursor, prefix);

		*cursor += n + ((*cursor)[n] == '\n');
		if (rest != NULL && (*rest == ' ' || *rest == '\n' || *rest == 0))
			return sw_strndup(rest + (*rest == ' '),
					  strcspn(rest, "\n") - (*rest == ' '));
	}
	return NULL;
}

void canned_record(struct canned_state *c, const char *method, const ProtobufCMessage *m)
{
	struct sw_buf b = SW_BUF_INIT(CANNED_TEXT_MAX / 2);
	size_t used = strlen(c->requests);

	sw_buf_add_str(&b, method);
	msg_text_append(m, &b);
	snprintf(c->requests + used, CANNED_TEXT_MAX - used, "%s\n", sw_buf_str(&b));
	sw_buf_fini(&b);
}

static const char *method_name(const struct rpc_method *m)
{
	return strrchr(m->path, '/') + 1;
}

bool canned_take_refusal(struct canned_state *c, const char *method, struct sw_error *ret_err)
{
	const char *cursor = c->response_lines;
	sw_autofree char *text = canned_next_line(&cursor, "refuse", method);
	int code = SW_EINTERNAL;
	size_t code_name_len;

	if (text == NULL)
		return false;
	code_name_len = strcspn(text, " ");
	/*
	 * Find the error code whose name is the first word of `text`. Codes count down from
	 * SW_EINTERNAL.
	 */
	while (strncmp(sw_code_name(code), text, code_name_len) != 0 ||
	       sw_code_name(code)[code_name_len] != 0)
		if (sw_streq(sw_code_name(--code), "SW_E?")) {
			fprintf(stderr, "unknown error code in \"refuse %s %s\"\n", method, text);
			abort();
		}
	sw_fail(ret_err, code, "%s", text + code_name_len + (text[code_name_len] == ' '));
	/* Blanks out the "refuse" line with '#' characters, so that it is used only once. */
	for (char *p = c->response_lines + (cursor - c->response_lines) - 1;
	     p > c->response_lines && p[-1] != '\n';)
		*--p = '#';
	return true;
}

/* Sends the method's canned refusal if it has one, and its canned answers otherwise. */
static void send_answers(struct rpc_stream *s, const struct canned_method *canned_method)
{
	const struct rpc_method *method = canned_method->method;
	const char *cursor = canned_method->state->response_lines, *name = method_name(method);
	char *text = NULL;
	struct sw_error err;
	bool sent_any = false;

	if (canned_take_refusal(canned_method->state, name, &err)) {
		rpc_stream_finish(s, &err);
		return;
	}
	for (cursor = canned_method->state->response_lines; !sent_any || text != NULL;
	     sent_any = true) {
		text = canned_next_line(&cursor, "answer", name);
		if (text == NULL && (sent_any || method->kind != RPC_UNARY))
			break;
		ProtobufCMessage *reply =
			msg_text_read(method->reply_type, text != NULL ? text : "");

		(void)!rpc_stream_send(s, reply);
		msg_free(reply);
		free(text);
		if (method->kind == RPC_UNARY)
			break;
	}
	rpc_stream_finish(s, NULL);
}

/* Every build sends this empty message, so it would only lengthen the transcripts. */
static bool is_paths_query(const ProtobufCMessage *m)
{
	return m->descriptor == &pb__build_request__descriptor &&
	       ((const Pb__BuildRequest *)m)->part_case == PB__BUILD_REQUEST__PART_PATHS_QUERY;
}

static void canned_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct canned_method *canned_method = arg;

	if (!is_paths_query(m))
		canned_record(canned_method->state, method_name(canned_method->method), m);
	if (canned_method->should_answer_early != NULL && canned_method->should_answer_early(s, m))
		send_answers(s, canned_method);
}

static void canned_on_half_close(struct rpc_stream *s, void *arg)
{
	send_answers(s, arg);
}

static void canned_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status, (void)arg;
}

void canned_handle_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_message = canned_on_message,
						  .on_half_close = canned_on_half_close,
						  .on_end = canned_on_end};
	const struct canned_method *canned_method = arg;

	if (m == NULL) {
		rpc_stream_set_ops(s, &ops, arg);
		return;
	}
	canned_record(canned_method->state, method_name(canned_method->method), m);
	send_answers(s, canned_method);
}
