/* Gets a source's tree onto two nodes. The second copies it from the first, if it can. */
#include "cli/project/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <sys/param.h>

enum { SURVEYS_MAX = 16 }; /* at once, so that a node has no long queue of them */
/* One round each for the index and the rest, and one for a node that was cleaning up meanwhile. */
enum { ROUNDS_MAX = 3 };

struct upload {
	struct sending *sending;
	struct source *source;
	uint64_t node_id;
	Pb__ProjectPutReply *survey; /* what the node has said that it lacks, or NULL */
	bool is_our_fault;           /* so another node would fare no better */
};

Pb__ProjectPutReply *probe_node_path(const struct sending *s, uint64_t node_id, const char *path)
{
	Pb__ProjectPutRequest request = PB__PROJECT_PUT_REQUEST__INIT;
	Pb__ProjectPutReply *reply = NULL;
	struct sw_error ignored;

	if (client_is_scoped(s->client)) /* it would be refused, and recorded as an attempt */
		return NULL;
	request.node_id = node_id;
	request.probe_path = (char *)path;
	return client_call(s->client, METHOD_ProjectPut, &request.base, &reply, &ignored) == 0
		       ? reply
		       : NULL;
}

Pb__PathFacts *project_examine_path(struct client *client, uint64_t node_id, const char *path,
				    struct sw_error *err)
{
	Pb__ProjectPutRequest request = PB__PROJECT_PUT_REQUEST__INIT;
	sw_automsg Pb__ProjectPutReply *reply = NULL;

	/* The managers would refuse, and record an attempt that the operator has not made. */
	if (client_is_scoped(client)) {
		sw_fail(err, SW_EDENIED, "a look at a node's paths needs a full operator");
		return NULL;
	}
	request.node_id = node_id;
	request.probe_path = (char *)path;
	request.examine = true;
	if (client_call(client, METHOD_ProjectPut, &request.base, &reply, err) != 0)
		return NULL;
	if (reply->path == NULL)
		sw_fail(err, SW_EPRECOND, "it is missing");
	return take_ptr(&reply->path);
}

static int compare_ids(const void *a, const void *b)
{
	return memcmp(a, b, BLOB_ID_SIZE);
}

static int send_blobs(struct upload *u, uint8_t *ids, size_t n_ids, struct sw_error *err)
{
	int rc = 0;

	qsort(ids, n_ids, BLOB_ID_SIZE, compare_ids);
	for (size_t i = 0; rc == 0 && i < n_ids;) {
		sw_automsg Pb__ProjectPutRequest *request =
			msg_new(&pb__project_put_request__descriptor);
		sw_automsg Pb__ProjectPutReply *reply = NULL;
		size_t n_bytes = 0;

		request->node_id = u->node_id;
		request->blobs = sw_new_n(ProtobufCBinaryData, n_ids - i);
		for (; rc == 0 && i < n_ids && n_bytes < BLOB_BATCH_BYTES; i++) {
			const uint8_t *id = ids + i * BLOB_ID_SIZE;

			if (i > 0 && compare_ids(id - BLOB_ID_SIZE, id) == 0)
				continue;
			rc = pack_get_blob(&u->source->pack, id, &request->blobs[request->n_blobs],
					   err);
			n_bytes += request->blobs[request->n_blobs++].len;
		}
		u->is_our_fault = rc != 0 && rc != SW_ENOTFOUND;
		if (rc == 0)
			rc = client_call(u->sending->client, METHOD_ProjectPut, &request->base,
					 &reply, err);
		u->sending->n_bytes_sent += n_bytes;
	}
	return rc;
}

static int upload_to_node(struct upload *u, bool may_copy, struct sw_error *err)
{
	Pb__ProjectPutRequest request = PB__PROJECT_PUT_REQUEST__INIT;
	sw_autofree char *tree = sw_strdup(u->source->pack.tree);

	request.node_id = u->node_id;
	request.tree = tree;
	for (int round = 0;; round++) {
		sw_automsg Pb__ProjectPutReply *reply = NULL;
		bool has_answer = round == 0 && u->survey != NULL &&
				  (u->survey->missing.len == 0 || !may_copy);
		int rc = 0;

		request.copy = may_copy && round == 0;
		if (has_answer)
			reply = msg_clone(&u->survey->base);
		else
			rc = client_call(u->sending->client, METHOD_ProjectPut, &request.base,
					 &reply, err);
		if (rc != 0 || reply->missing.len == 0)
			return rc;
		if (round == ROUNDS_MAX)
			return sw_fail(err, SW_EIO, "it does not keep what it is sent");
		rc = source_build_pack(u->source, err);
		if (rc == 0 && !sw_streq(tree, u->source->pack.tree))
			rc = sw_fail(err, SW_ECONFLICT, "%s has changed: try again",
				     u->source->shown_name);
		u->is_our_fault = rc != 0;
		if (rc != 0 || (rc = send_blobs(u, reply->missing.data,
						reply->missing.len / BLOB_ID_SIZE, err)) != 0)
			return rc;
	}
}

/* ---- all sources ---- */

int sources_survey_nodes(struct sending *s, struct sw_error *err)
{
	size_t n_keepers = MIN(s->cluster->n_keepers, (size_t)COPIES), n = 0;
	sw_autofree Pb__ProjectPutRequest *requests =
		sw_new_n(Pb__ProjectPutRequest, s->n_sources * COPIES + 1);
	sw_autofree struct client_read *reads =
		sw_new_n(struct client_read, s->n_sources * COPIES + 1);

	for (size_t i = 0; i < s->n_sources; i++) {
		struct source *source = &s->sources[i];

		for (size_t k = 0; source_has_content(source) && k < n_keepers && n < SURVEYS_MAX;
		     k++) {
			requests[n] = (Pb__ProjectPutRequest)PB__PROJECT_PUT_REQUEST__INIT;
			requests[n].node_id = s->cluster->keepers[k]->id;
			requests[n].tree = source->pack.tree;
			/* The upload asks again, and then knows what to do about an error. */
			reads[n] = (struct client_read){METHOD_ProjectPut, &requests[n].base,
							&source->surveys[k], CLIENT_ANY_ERROR};
			n++;
		}
	}
	return client_read_all(s->client, reads, n, err);
}

int source_upload(struct sending *s, struct source *source, struct sw_error *err)
{
	struct sw_error *first_error = &s->keeper_error;
	size_t n_copies = 0;

	for (size_t i = 0; n_copies < COPIES && i < s->cluster->n_keepers; i++) {
		const Pb__ProjectNode *node = s->cluster->keepers[i];
		struct upload u = {s, source, node->id, i < COPIES ? source->surveys[i] : NULL};

		if (ordered_map_has(&s->failed_keepers, ordered_map_id_key(node->id)))
			continue;
		if (upload_to_node(&u, n_copies > 0, err) == 0) {
			n_copies++;
			continue;
		}
		if (u.is_our_fault)
			return err->code;
		sw_wrap(err, "node %s", node->name);
		if (first_error->code == 0)
			*first_error = *err;
		/* The other sources need not wait for it too. */
		ordered_map_set(&s->failed_keepers, ordered_map_id_key(node->id), s);
	}
	if (n_copies == 0)
		return sw_fail(err, first_error->code ?: SW_EUNAVAIL,
			       "can't send %s, so nothing was changed: %s", source->shown_name,
			       first_error->code != 0 ? first_error->msg : "no node is up");
	if (n_copies < COPIES && first_error->code != 0)
		reporter_warn(s->out, "only one node has a copy of %s for now: %s",
			      source->shown_name, first_error->msg);
	return 0;
}
