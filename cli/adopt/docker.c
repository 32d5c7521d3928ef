/* Asks nodes to act, and through them calls Docker's API. */
#include "cli/adopt/internal.h"

#include "base/assert.h"
#include "base/escape.h"

#include <stdarg.h>

/* Stopping a container, saving an image and copying a volume may all take long. */
enum { ACTION_TIMEOUT_MS = 6 * 3600 * 1000, READ_TIMEOUT_MS = 60000, PATH_MAX_BYTES = 2048 };

json_t *docker_at(const json_t *j, const char *path)
{
	while (*path != 0) {
		size_t len = strcspn(path, ".");
		sw_autofree char *key = sw_strndup(path, len);

		j = json_object_get(j, key);
		path += len + (path[len] != 0);
	}
	return json_is_null(j) ? NULL : (json_t *)j;
}

const char *docker_text(const json_t *j, const char *path)
{
	return json_string_value(docker_at(j, path)) ?: "";
}

const char *docker_label(const json_t *j, const char *labels_path, const char *key)
{
	return json_string_value(json_object_get(docker_at(j, labels_path), key)) ?: "";
}

json_t *docker_find(const json_t *array, const char *path, const char *value)
{
	for (size_t i = 0; i < json_array_size(array); i++)
		if (sw_streq(docker_text(json_array_get(array, i), path), value))
			return json_array_get(array, i);
	return NULL;
}

char *texts_join(char *const *texts, const char *separator)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(SIZE_MAX);

	for (size_t i = 0; texts != NULL && texts[i] != NULL; i++)
		sw_buf_addf(&b, "%s%s", i > 0 ? separator : "", texts[i]);
	return sw_strdup(sw_buf_str(&b));
}

static int compare_texts(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

void texts_sort(char **texts)
{
	if (texts != NULL)
		qsort(texts, sw_strv_len(texts), sizeof *texts, compare_texts);
}

static void keep_reply(const ProtobufCMessage *m, void *arg)
{
	ProtobufCMessage **reply = arg;

	*reply = *reply ?: msg_clone(m);
}

int node_act(struct cli *cli, uint64_t node_id, Pb__AdoptRequest request, Pb__NodeAdoptReply **ret,
	     struct sw_error *err)
{
	struct client_stream_ops ops = {.on_message = keep_reply};
	sw_automsg Pb__AdoptReply *reply = NULL;
	struct client *c;
	int rc;

	request.base.descriptor = &pb__adopt_request__descriptor;
	request.nodes = &node_id;
	request.n_nodes = 1;
	request.timeout_ms = request.timeout_ms ?: ACTION_TIMEOUT_MS;
	ops.timeout_ms = request.timeout_ms + READ_TIMEOUT_MS;
	rc = cli_get_client(cli, &c, err)
		     ?: client_call_streaming(c, METHOD_Adopt, &request.base, &ops, &reply, err);
	if (rc != 0)
		return rc;
	if (reply == NULL || reply->n_nodes != 1)
		return sw_fail(err, SW_ENOTFOUND, "the project's node is no longer in the cluster");
	if (*reply->nodes[0]->error != 0)
		return sw_fail(err, SW_EPRECOND, "%s: %s", reply->nodes[0]->node,
			       reply->nodes[0]->error);
	*ret = msg_clone(&reply->nodes[0]->base);
	return 0;
}

void batch_fini(struct batch *b)
{
	for (size_t i = 0; i < b->n_calls; i++)
		msg_free(&b->calls[i]->base);
	free(b->calls);
	*b = (struct batch){0};
}

static __attribute__((format(printf, 4, 0))) void add_call(struct batch *b, const char *method,
							   const char *body,
							   const char *path_format, va_list args)
{
	Pb__DockerCall *call = msg_new(&pb__docker_call__descriptor);
	char path[PATH_MAX_BYTES];

	vsnprintf(path, sizeof path, path_format, args);
	msg_set_str(&call->method, method);
	msg_set_str(&call->path, path);
	msg_set_str(&call->body, body ?: "");
	msg_add(&b->calls, &b->n_calls, call);
}

void batch_add(struct batch *b, const char *method, const char *body, const char *path_format, ...)
{
	va_list args;

	va_start(args, path_format);
	add_call(b, method, body, path_format, args);
	va_end(args);
}

static int read_answers(const struct batch *b, const Pb__NodeAdoptReply *reply, json_t *answers,
			struct sw_error *err)
{
	SW_ASSERT(reply != NULL);
	if (!reply->found || reply->n_answers != b->n_calls)
		return sw_fail(err, SW_EPRECOND,
			       "Docker does not run on %s (see \"docker-engine\" in agent.conf)",
			       reply->node);
	for (size_t i = 0; i < b->n_calls; i++) {
		const Pb__DockerAnswer *a = reply->answers[i];
		sw_autojson json_t *j =
			json_loadb((const char *)a->body.data, a->body.len, 0, NULL);
		sw_autofree char *message = sw_escape_controls(docker_text(j, "message"));

		if (a->status >= 400 && a->status != 404)
			return sw_fail(err, SW_ECONFLICT, "Docker on %s says: %s", reply->node,
				       message);
		json_array_append(answers, a->status == 404 || j == NULL ? json_null() : j);
	}
	return 0;
}

int batch_run(struct cli *cli, uint64_t node_id, struct batch *b, json_t **ret,
	      struct sw_error *err)
{
	Pb__AdoptRequest request = {.calls = b->calls, .n_calls = b->n_calls};
	sw_automsg Pb__NodeAdoptReply *reply = NULL;
	sw_autojson json_t *answers = json_array();
	int rc = 0;

	if (b->n_calls > 0 && sw_streq(b->calls[0]->method, "GET"))
		request.timeout_ms = READ_TIMEOUT_MS;
	if (b->n_calls > 0)
		rc = node_act(cli, node_id, request, &reply, err)
			     ?: read_answers(b, reply, answers, err);
	batch_fini(b);
	if (rc == 0 && ret != NULL)
		*ret = json_incref(answers);
	return rc;
}

int docker_get(struct cli *cli, uint64_t node_id, json_t **ret, struct sw_error *err,
	       const char *path_format, ...)
{
	sw_autojson json_t *answers = NULL;
	struct batch b = {0};
	va_list args;
	int rc;

	va_start(args, path_format);
	add_call(&b, "GET", NULL, path_format, args);
	va_end(args);
	if ((rc = batch_run(cli, node_id, &b, &answers, err)) == 0)
		*ret = json_incref(json_array_get(answers, 0));
	return rc;
}
