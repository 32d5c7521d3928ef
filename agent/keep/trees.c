/* Saves and loads a tree of sent files. Its blobs stay encrypted with the project's key. */
#include "agent/keep/internal.h"

#include "agent/project/blobs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

#include <endian.h>

enum { BLOB_MAX_BYTES = 8 << 20, BLOBS_PER_BATCH = 1024 };

static int check_tree(const char *tree, struct sw_error *err)
{
	return project_tree_is_valid(tree) ? 0 : sw_fail(err, SW_EINVAL, "its ID is not valid");
}

/* ---- saving ---- */

struct tree_source {
	struct projects *projects;
	const char *tree;
	void *errand;
	struct sw_error fetch_error;
};

static int export_blobs(struct blobs *blobs, const ProtobufCBinaryData *ids, img_sink sink,
			void *sink_arg, struct sw_error *err)
{
	for (size_t offset = 0; offset + BLOB_ID_SIZE <= ids->len; offset += BLOB_ID_SIZE) {
		ProtobufCBinaryData blob;

		if (blobs_get(blobs, ids->data + offset, &blob, err) != 0)
			return err->code;
		sw_autofree uint8_t *data = blob.data;
		uint32_t length = htole32((uint32_t)blob.len);

		if (sink(sink_arg, &length, sizeof length, err) != 0 ||
		    sink(sink_arg, data, blob.len, err) != 0)
			return err->code;
	}
	return 0;
}

static int export_tree(void *arg, img_sink sink, void *sink_arg, struct sw_error *err)
{
	const struct tree_source *source = arg;
	struct blobs *blobs = projects_get_blobs(source->projects);
	sw_automsg Pb__ProjectIndex *index = NULL;
	uint8_t id[BLOB_ID_SIZE];
	const ProtobufCBinaryData own_id = {sizeof id, id};

	(void)sw_unhex(source->tree, sizeof id, id);
	if (blobs_get_index(blobs, source->tree, &index, err) != 0 ||
	    export_blobs(blobs, &own_id, sink, sink_arg, err) != 0 ||
	    export_blobs(blobs, &index->listing, sink, sink_arg, err) != 0)
		return err->code;
	return export_blobs(blobs, &index->content, sink, sink_arg, err);
}

static void source_on_fetched(void *arg, const Pb__ProjectLocateReply *located,
			      const struct sw_error *err)
{
	struct tree_source *source = arg;

	(void)located;
	if (err != NULL)
		source->fetch_error = *err;
	rpc_errand_end(source->errand);
}

static void begin_fetch(void *arg, void *errand)
{
	struct tree_source *source = arg;

	source->errand = errand;
	fetch_trees(source->projects, 0, (char *const[]){(char *)source->tree, NULL}, 0,
		    source_on_fetched, source);
}

int keep_save_tree(struct keep_call *call, const char *origin, const char *tree,
		   struct sw_error *err)
{
	sw_autofree char *name = sw_asprintf(SAVED_TREE "%s", tree);
	const struct saved_part part = {.name = name, .origin = (char *)origin};
	struct tree_source source = {call->env->projects, tree};

	if (saved_list_find(&call->list, name) != NULL)
		return 0;
	if (check_tree(tree, err) != 0)
		return err->code;
	if (!blobs_has_tree(projects_get_blobs(source.projects), tree))
		rpc_bridge_await(worker_get_call(call->worker)->bridge, begin_fetch, &source);
	if (source.fetch_error.code != 0)
		return sw_fail(err, SW_EUNAVAIL, "%s", source.fetch_error.msg);
	return keep_write_part(call, &part, export_tree, &source, err);
}

/* ---- loading ---- */

struct tree_sink {
	struct blobs *blobs;
	const char *tree;
	struct sw_buf pending; /* blobs with their lengths; the last may be incomplete */
};

/* This also records the tree, which keeps its blobs from being deleted. */
static int find_whether_complete(const struct tree_sink *sink, bool *ret, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf missing = SW_BUF_INIT(BLOB_ID_SIZE);
	int rc = blobs_find_missing(sink->blobs, sink->tree, &missing, err);

	*ret = rc == 0 && missing.len == 0;
	return rc;
}

/* Stores the blobs that are complete, in few transactions. */
static int store_pending(struct tree_sink *sink, struct sw_error *err)
{
	ProtobufCBinaryData batch[BLOBS_PER_BATCH];
	size_t n_blobs;

	do {
		size_t offset = 0;
		uint32_t length;

		for (n_blobs = 0;
		     n_blobs < BLOBS_PER_BATCH && sink->pending.len - offset >= sizeof length;) {
			memcpy(&length, sink->pending.data + offset, sizeof length);
			length = le32toh(length);
			if (sink->pending.len - offset - sizeof length < length)
				break;
			offset += sizeof length;
			batch[n_blobs++] = (ProtobufCBinaryData){
				length, (uint8_t *)sink->pending.data + offset};
			offset += length;
		}
		if (n_blobs == 0)
			return 0;
		if (blobs_put(sink->blobs, batch, n_blobs, err) != 0)
			return err->code;
		sw_buf_drop_front(&sink->pending, offset);
	} while (n_blobs == BLOBS_PER_BATCH);
	return 0;
}

static int receive_blobs(void *arg, const void *p, size_t n, struct sw_error *err)
{
	struct tree_sink *sink = arg;

	if (!sw_buf_add(&sink->pending, p, n))
		return sw_fail(err, SW_ECORRUPT, "its snapshot has a blob that is too large");
	return sink->pending.len >= BLOB_BATCH_BYTES ? store_pending(sink, err) : 0;
}

static int read_tree(struct keep_call *call, struct tree_sink *sink, struct sw_error *err)
{
	sw_autofree char *name = sw_asprintf(SAVED_TREE "%s", sink->tree);
	sw_autofree char *text = sw_asprintf("Loading the sent files %.12s", sink->tree);
	bool is_complete;

	if (check_tree(sink->tree, err) != 0 || find_whether_complete(sink, &is_complete, err) != 0)
		return err->code;
	if (is_complete)
		return 0;
	if (keep_report_progress(call, text, err) != 0 ||
	    keep_read_part(call, saved_list_find(&call->list, name), receive_blobs, sink, err) != 0)
		return err->code;
	if (store_pending(sink, err) != 0 || find_whether_complete(sink, &is_complete, err) != 0)
		return err->code;
	return is_complete ? 0 : sw_fail(err, SW_ECORRUPT, "its snapshot lacks some files");
}

int keep_load_tree(struct keep_call *call, const char *tree, struct sw_error *err)
{
	struct tree_sink sink = {projects_get_blobs(call->env->projects), tree,
				 SW_BUF_INIT(BLOB_MAX_BYTES)};
	int rc = read_tree(call, &sink, err);

	sw_buf_fini(&sink.pending);
	return rc;
}
