/*
 * Fetches trees from other nodes. A manager says which nodes to ask. Each blob is verified, and a
 * node that fails or lies is passed over for the next.
 */
#include "agent/project/internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { IDS_PER_REQUEST = 4096, BLOBS_TIMEOUT_MS = 60000, RETRY_MS = 1000, TURN_POLL_MS = 20 };
enum { TRANSFERS_MAX = 4 };

static const struct rpc_method locate_method = {RPC_Projects_Locate};
static const struct rpc_method blobs_method = {RPC_Projects_Blobs};

struct fetch {
	struct projects *projects;
	struct sw_list link; /* in projects->fetches during its turn */
	struct sw_refcount refcount;
	struct sw_timer timer;
	uint64_t task_id, patience_ms, deadline_ms;
	char **trees;
	size_t n_done; /* trees */
	Pb__ProjectLocateReply *located;
	size_t node_index;
	struct rpc_channel *channel; /* to that node, or NULL */
	struct sw_buf missing;
	Pb__ProjectBlobsReply *received;
	struct sw_error store_error, node_error;
	fetch_done_fn *cb;
	void *arg;
};

static void close_channel(struct fetch *f)
{
	if (f->channel != NULL)
		rpc_channel_close(take_ptr(&f->channel), NULL, NULL);
}

static void fetch_on_closed(struct sw_refcount *refcount)
{
	struct fetch *f = container_of(refcount, struct fetch, refcount);

	sw_strv_free(f->trees);
	sw_buf_fini(&f->missing);
	msg_free((ProtobufCMessage *)f->located);
	free(f);
}

static void finish(struct fetch *f, const struct sw_error *err)
{
	sw_list_remove(&f->link);
	close_channel(f);
	f->cb(f->arg, f->located, err);
	sw_timer_close(&f->timer);
	sw_refcount_call_when_zero(&f->refcount, fetch_on_closed);
}

static void retry_or_fail(struct fetch *f, const char *problem, const char *detail)
{
	struct sw_error err;

	sw_list_remove(&f->link);
	f->deadline_ms = f->deadline_ms ?: sw_mono_ms() + f->patience_ms;
	if (sw_mono_ms() < f->deadline_ms) {
		sw_timer_set(&f->timer, RETRY_MS);
		return;
	}
	sw_fail(&err, SW_EUNAVAIL, "%s (%s)", problem, detail);
	finish(f, &err);
}

/* Stores what has arrived, and finds what to ask for next. */
static void store_in_thread(void *arg)
{
	struct fetch *f = arg;
	sw_automsg Pb__ProjectBlobsReply *r = take_ptr(&f->received);
	struct sw_error err;
	int rc = r != NULL ? blobs_put(f->projects->blobs, r->blobs, r->n_blobs, &err) : 0;

	while (rc == 0 && f->missing.len == 0 && f->trees[f->n_done] != NULL) {
		rc = blobs_find_missing(f->projects->blobs, f->trees[f->n_done], &f->missing, &err);
		f->n_done += f->missing.len == 0;
	}
	if (rc != 0)
		f->store_error = err;
}

static void ask_node(void *arg);

static bool are_requested_blobs(const struct fetch *f, const Pb__ProjectBlobsReply *r)
{
	uint8_t id[BLOB_ID_SIZE];

	if (r->n_blobs == 0 || r->n_blobs > f->missing.len / BLOB_ID_SIZE)
		return false;
	for (size_t i = 0; i < r->n_blobs; i++) {
		sw_sha256_of(r->blobs[i].data, r->blobs[i].len, id);
		if (memcmp(id, f->missing.data + i * BLOB_ID_SIZE, sizeof id) != 0)
			return false;
	}
	return true;
}

static void fetch_on_blobs(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	struct fetch *f = arg;

	if (m != NULL && are_requested_blobs(f, (const Pb__ProjectBlobsReply *)m)) {
		f->received = msg_clone(m);
		f->deadline_ms = 0;
		sw_buf_drop_front(&f->missing, f->received->n_blobs * BLOB_ID_SIZE);
		projects_queue_work(f->projects, store_in_thread, ask_node, f);
		return;
	}
	if (f->node_index == 0 || status->code != SW_ENOTFOUND)
		sw_fail(&f->node_error, SW_EUNAVAIL, "%s: %s",
			f->located->nodes[f->node_index]->name,
			m != NULL ? "it sent other content" : status->msg);
	close_channel(f);
	f->node_index++;
	ask_node(f);
}

static void ask_node(void *arg)
{
	struct fetch *f = arg;
	Pb__ProjectBlobsRequest request = PB__PROJECT_BLOBS_REQUEST__INIT;
	const size_t max_bytes = (size_t)IDS_PER_REQUEST * BLOB_ID_SIZE;

	if (f->store_error.code != 0 || f->missing.len == 0) {
		finish(f, f->store_error.code != 0 ? &f->store_error : NULL);
		return;
	}
	if (f->node_index == f->located->n_nodes) {
		retry_or_fail(f, "no node can supply it: deploy the stack again to send it",
			      f->node_index > 0 ? f->node_error.msg : "no other node is up");
		return;
	}
	if (f->channel == NULL) {
		const struct rpc_channel_options options = {
			.address = f->located->nodes[f->node_index]->address,
			.node_id = f->located->nodes[f->node_index]->id,
			.tls = *f->projects->env.tls,
			.connect_timeout_ms = 3000,
			.keepalive_ms = 5000,
			.fail_fast = true};

		f->channel = rpc_channel_new(f->projects->env.loop, &options);
	}
	request.ids = (ProtobufCBinaryData){f->missing.len < max_bytes ? f->missing.len : max_bytes,
					    (uint8_t *)f->missing.data};
	rpc_call_unary(f->channel, &blobs_method, &request.base, BLOBS_TIMEOUT_MS, fetch_on_blobs,
		       f);
}

static void fetch_on_located(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	struct fetch *f = arg;

	if (m == NULL) {
		retry_or_fail(f, "no manager says where it is", status->msg);
		return;
	}
	msg_free((ProtobufCMessage *)f->located);
	f->located = msg_clone(m);
	f->node_index = 0;
	sw_buf_reset(&f->missing);
	projects_queue_work(f->projects, store_in_thread, ask_node, f);
}

/* Replicas that start together take turns, so that only the first of them transfers anything. */
static bool must_wait(const struct fetch *f)
{
	size_t n = 0;

	sw_list_each (l, &f->projects->fetches)
		if (++n >= TRANSFERS_MAX ||
		    sw_strv_has(container_of(l, struct fetch, link)->trees, f->trees[0]))
			return true;
	return false;
}

static void fetch_on_timer(struct sw_timer *timer)
{
	struct fetch *f = container_of(timer, struct fetch, timer);
	struct rpc_channel *manager = session_channel(f->projects->env.session);
	Pb__ProjectLocateRequest request = PB__PROJECT_LOCATE_REQUEST__INIT;

	request.task_id = f->task_id;
	if (manager == NULL) {
		retry_or_fail(f, "no manager says where it is", "none is reachable");
	} else if (must_wait(f)) {
		sw_timer_set(timer, TURN_POLL_MS);
	} else {
		sw_list_append(&f->projects->fetches, &f->link);
		rpc_call_unary(manager, &locate_method, &request.base, MANAGER_TIMEOUT_MS,
			       fetch_on_located, f);
	}
}

void fetch_trees(struct projects *p, uint64_t task_id, char *const *trees, uint64_t patience_ms,
		 fetch_done_fn *cb, void *arg)
{
	struct fetch *f = sw_new(struct fetch);

	*f = (struct fetch){.projects = p,
			    .task_id = task_id,
			    .patience_ms = patience_ms,
			    .missing = SW_BUF_INIT(MISSING_IDS_MAX_BYTES),
			    .cb = cb,
			    .arg = arg};
	for (; *trees != NULL; trees++)
		f->trees = sw_strv_add(f->trees, *trees);
	sw_timer_init(&f->timer, p->env.loop, &f->refcount, fetch_on_timer);
	sw_timer_set(&f->timer, 0);
}
