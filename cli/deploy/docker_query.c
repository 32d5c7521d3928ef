#include "cli/deploy/docker_query.h"

#include "base/escape.h"
#include "base/mem.h"
#include "base/percent.h"
#include "base/str.h"
#include "proto/msg.h"

#include <assert.h>
#include <ctype.h>

/* The manager waits for each node a second longer than this. */
enum { TIMEOUT_MS = 2000 };

size_t docker_query_add(struct docker_query *q, char *owned_path)
{
	Pb__DockerCall *call = msg_new(&pb__docker_call__descriptor);

	if (q->request == NULL)
		q->request = msg_new(&pb__adopt_request__descriptor);
	msg_set_str(&call->method, "GET");
	call->path = owned_path;
	msg_add(&q->request->calls, &q->request->n_calls, call);
	return q->request->n_calls - 1;
}

static bool is_plain_in_filter(unsigned char byte)
{
	return isalnum(byte) || strchr("-_.:=/,", byte) != NULL;
}

size_t docker_query_add_containers(struct docker_query *q, const char *filter, char *const *values)
{
	sw_autojson json_t *filters = json_pack(
		"{so}", filter, sw_json_strings((const char *const *)values, sw_strv_len(values)));
	sw_autofree char *text = json_dumps(filters, JSON_COMPACT);
	sw_autofree char *encoded = sw_percent_encode(text ?: "", is_plain_in_filter);

	return docker_query_add(q, sw_asprintf("/containers/json?filters=%s", encoded));
}

/*
 * Nodes report errors only as text. A node that is down is no news, and a socket that refuses
 * connections is what a stopped Docker leaves behind.
 */
static bool may_hide_containers(const char *error)
{
	return sw_streq(error, "did not answer in time") ||
	       (sw_skip_prefix(error, "Docker") != NULL &&
		!sw_ends_with(error, "connect to server"));
}

void docker_query_run(struct client *c, const struct reporter *out, struct docker_query *q)
{
	const Pb__NodeAdoptReply *first_silent = NULL;
	struct sw_error ignored; /* as for a read-only context */
	size_t n_silent = 0;

	assert(q->request != NULL);
	q->request->timeout_ms = TIMEOUT_MS;
	q->request->docker_hosts_only = true;
	msg_free((ProtobufCMessage *)take_ptr(&q->reply));
	/* A project's context would be refused, and each deploy would leave that in the audit trail. */
	if (client_is_scoped(c) ||
	    client_call(c, METHOD_Adopt, &q->request->base, &q->reply, &ignored) != 0)
		q->reply = msg_new(&pb__adopt_reply__descriptor);
	for (size_t i = 0; i < q->reply->n_nodes; i++)
		if (may_hide_containers(q->reply->nodes[i]->error) && n_silent++ == 0)
			first_silent = q->reply->nodes[i];
	if (first_silent != NULL)
		reporter_warn(out,
			      "can't check for Docker's projects and ports on %zu node%s (%s: %s)",
			      n_silent, n_silent == 1 ? "" : "s", first_silent->node,
			      first_silent->error);
}

json_t *docker_query_get_answer(const Pb__NodeAdoptReply *node, size_t index)
{
	const Pb__DockerAnswer *answer = index < node->n_answers ? node->answers[index] : NULL;

	if (answer == NULL || answer->status != 200)
		return NULL;
	return json_loadb((const char *)answer->body.data, answer->body.len, 0, NULL);
}

char *docker_query_get_text(const json_t *value)
{
	return sw_escape_controls(json_string_value(value) ?: "");
}

void docker_query_fini(struct docker_query *q)
{
	msg_free((ProtobufCMessage *)q->request);
	msg_free((ProtobufCMessage *)q->reply);
}
