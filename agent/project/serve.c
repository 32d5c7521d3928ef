/* Takes blobs from operators, gives them to any node that knows their IDs, and passes on operators' other requests. */
#include "agent/project/internal.h"

#include "base/dir.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "runtime/project/facts.h"
#include "runtime/project/scan.h"

#include <limits.h>
#include <mntent.h>

enum { CALLS_MAX = 8, BLOBS_REQUEST_MAX_BYTES = 256 << 10 };

/* The stream has no callbacks, so it stays valid until it is answered. */
struct call {
	struct projects *projects;
	struct rpc_stream *stream;
	unsigned *counter;
	void *request, *reply;
	int rc;
	struct sw_error err;
};

static struct call *call_new(struct projects *p, struct rpc_stream *s, const ProtobufCMessage *m,
			     unsigned *counter)
{
	struct sw_error err;
	struct call *c;

	if (*counter >= CALLS_MAX) {
		sw_fail(&err, SW_EUNAVAIL, "it is busy with other transfers");
		rpc_stream_finish(s, &err);
		return NULL;
	}
	++*counter;
	c = sw_new(struct call);
	*c = (struct call){p, s, counter, msg_clone(m)};
	return c;
}

static void answer(void *arg)
{
	struct call *c = arg;

	if (c->rc == 0)
		rpc_stream_reply(c->stream, c->reply);
	else
		rpc_stream_finish(c->stream, &c->err);
	--*c->counter;
	msg_free(c->request);
	msg_free(c->reply);
	free(c);
}

static void read_in_thread(void *arg)
{
	struct call *c = arg;
	const Pb__ProjectBlobsRequest *request = c->request;
	Pb__ProjectBlobsReply *reply = c->reply = msg_new(&pb__project_blobs_reply__descriptor);
	size_t n_ids = request->ids.len / BLOB_ID_SIZE, n_bytes = 0;

	reply->blobs = sw_new_n(ProtobufCBinaryData, n_ids + 1);
	for (size_t i = 0; i < n_ids && n_bytes < BLOB_BATCH_BYTES; i++) {
		c->rc = blobs_get(c->projects->blobs, request->ids.data + i * BLOB_ID_SIZE,
				  &reply->blobs[i], &c->err);
		if (c->rc != 0)
			return;
		n_bytes += reply->blobs[reply->n_blobs++].len;
	}
}

static void serve_on_blobs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct projects *p = arg;
	struct call *c = call_new(p, s, m, &p->n_node_calls);

	if (c != NULL)
		projects_queue_work(p, read_in_thread, answer, c);
}

/* A container sees what is mounted inside a host path, but a copy of the path would lack it. */
static void find_mount_below(const char *path, Pb__PathFacts *facts)
{
	sw_autofree char *real = realpath(path, NULL);
	FILE *table = real != NULL ? setmntent("/proc/self/mounts", "re") : NULL;
	char line[3 * PATH_MAX];
	struct mntent entry;

	if (table == NULL)
		return;
	while (*facts->mounted_below == 0 && getmntent_r(table, &entry, line, sizeof line) != NULL)
		if (sw_path_is_within(entry.mnt_dir, real) && !sw_streq(entry.mnt_dir, real))
			msg_set_str(&facts->mounted_below, entry.mnt_dir);
	endmntent(table);
}

static void put_in_thread(void *arg)
{
	struct call *c = arg;
	const Pb__ProjectPutRequest *request = c->request;
	Pb__ProjectPutReply *reply = c->reply = msg_new(&pb__project_put_reply__descriptor);
	struct sw_buf missing = SW_BUF_INIT(MISSING_IDS_MAX_BYTES);

	if (*request->probe_path != 0) {
		reply->path_id = scan_identify(request->probe_path);
		reply->path_has_files = path_has_files(request->probe_path);
		if (request->examine &&
		    (reply->path = path_facts_of(request->probe_path)) != NULL) {
			reply->path->free_bytes = sw_disk_room_in(c->projects->env.state_dir);
			find_mount_below(request->probe_path, reply->path);
		}
		return;
	}
	if (request->source != NULL) {
		reply->source = msg_new(&pb__project_source_reply__descriptor);
		c->rc = places_act(c->projects->places, request->source, request->tree,
				   reply->source, &c->err);
		return;
	}
	c->rc = blobs_put(c->projects->blobs, request->blobs, request->n_blobs, &c->err);
	if (c->rc == 0 && *request->tree != 0)
		c->rc = blobs_find_missing(c->projects->blobs, request->tree, &missing, &c->err);
	reply->missing = (ProtobufCBinaryData){missing.len, (uint8_t *)missing.data};
}

static void serve_on_copied(void *arg, const Pb__ProjectLocateReply *located,
			    const struct sw_error *err)
{
	struct call *c = arg;

	(void)located, (void)err; /* the caller sends whatever is still missing */
	projects_queue_work(c->projects, put_in_thread, answer, c);
}

static void serve_on_put(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ProjectPutRequest *r = (const Pb__ProjectPutRequest *)m;
	struct projects *p = arg;
	struct call *c = call_new(p, s, m, &p->n_operator_calls);

	if (c == NULL)
		return;
	if ((r->copy || *r->tree != 0) && !project_tree_is_valid(r->tree)) {
		c->rc = sw_fail(&c->err, SW_EINVAL, "a tree is named by 64 hex digits");
		answer(c);
	} else if (r->copy) {
		fetch_trees(p, 0, (char *const[]){r->tree, NULL}, 0, serve_on_copied, c);
	} else {
		projects_queue_work(p, put_in_thread, answer, c);
	}
}

const struct rpc_method project_methods[] = {
	{RPC_Projects_Blobs, RPC_ROLE_WORKER | RPC_ROLE_MANAGER, RPC_NOT_ROUTED, serve_on_blobs,
	 BLOBS_REQUEST_MAX_BYTES},
	{RPC_Control_ProjectPut, CALLERS_OF_ProjectPut, RPC_NOT_ROUTED, serve_on_put},
	{0},
};
