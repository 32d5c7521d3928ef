/* Streams the cluster's whole state to an operator who is making a backup. */
#include "manager/control/internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"

#include <string.h>

enum { PART_BYTES = 256 * 1024 };

struct backup {
	struct control *control;
	struct rpc_stream *stream;       /* NULL once the caller has disconnected */
	struct store_snapshot *snapshot; /* NULL until the Raft read barrier completes */
	Pb__BackupPart part;             /* the next part to send */
	uint8_t data[PART_BYTES];
};

static void backup_send_parts(struct backup *b)
{
	for (;;) {
		if (b->part.data.len == 0)
			b->part.data.len = store_snapshot_read(b->snapshot, b->data, PART_BYTES);
		if (b->part.data.len == 0)
			break;
		if (!rpc_stream_send(b->stream, &b->part.base))
			return;
		explicit_bzero(b->part.metadata.data, b->part.metadata.len);
		b->part.data.len = b->part.metadata.len = 0;
	}
	rpc_stream_finish(b->stream, NULL);
}

static void backup_free(struct backup *b)
{
	if (b->snapshot != NULL)
		store_snapshot_end(b->snapshot);
	if (b->part.metadata.data != NULL)
		explicit_bzero(b->part.metadata.data, b->part.metadata.len);
	free(b->part.metadata.data);
	explicit_bzero(b->data, sizeof b->data);
	free(b);
}

static void backup_on_writable(struct rpc_stream *s, void *arg)
{
	(void)s;
	if (((struct backup *)arg)->snapshot != NULL)
		backup_send_parts(arg);
}

static void backup_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct backup *b = arg;

	(void)s;
	(void)status;
	b->stream = NULL;
	if (b->snapshot != NULL)
		backup_free(b);
}

static const struct rpc_stream_ops backup_ops = {.on_writable = backup_on_writable,
						 .on_end = backup_on_end};

/*
 * Packs the backup's metadata. The manager that restores the backup needs this information before
 * it can load the state.
 */
void ctl_pack_bootstrap(struct control *c, const Pb__Cluster *cluster, ProtobufCBinaryData *ret)
{
	Pb__ManagerBootstrap metadata = PB__MANAGER_BOOTSTRAP__INIT;
	Pb__ManagerStatus statuses[CLUSTER_MANAGERS_MAX];
	char *addresses[SW_COUNT(statuses)];
	uint64_t last_index;

	metadata.cluster_id = cluster->id;
	metadata.ca_key = cluster->ca_key;
	metadata.ca_cert = cluster->ca_cert;
	metadata.saved_ms = sw_wall_ms();
	metadata.n_managers = c->env.list_managers(c->env.arg, statuses, SW_COUNT(statuses));
	for (size_t i = 0; i < metadata.n_managers; i++)
		addresses[i] = statuses[i].address;
	metadata.managers = addresses;
	c->env.get_last_entry(c->env.arg, &metadata.term, &last_index);
	ret->len = msg_pack(&metadata.base, &ret->data);
}

/*
 * Called when the read barrier completes. The state then includes every change that was
 * acknowledged before the backup was requested.
 */
static void backup_on_barrier(void *arg, int rc)
{
	struct backup *b = arg;
	struct control *c = b->control;
	struct rpc_stream *s = b->stream;
	struct sw_error err;

	if (s == NULL || rc != 0) {
		backup_free(b);
		if (s == NULL)
			return;
		rpc_stream_set_ops(s, NULL, NULL);
		sw_fail(&err, rc, "this manager is no longer the leader: try again");
		rpc_stream_finish(s, &err);
		return;
	}
	b->snapshot = store_snapshot_begin(c->env.store);
	ctl_pack_bootstrap(c, store_cluster(c->env.store), &b->part.metadata);
	backup_send_parts(b);
}

void ctl_on_backup(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	struct sw_error err;
	struct backup *b;

	(void)m;
	/*
	 * Only local callers may make a backup, because the state includes the certificate
	 * authority's key. Anyone who has that key controls the cluster.
	 */
	if (rpc_stream_peer(s)->role != RPC_ROLE_LOCAL || store_cluster(c->env.store) == NULL) {
		sw_fail(&err, SW_EDENIED,
			"only root on a manager's own host can make a backup: run this command "
			"there, or with --context ssh://root@HOST");
		rpc_stream_finish(s, &err);
		return;
	}
	b = sw_new(struct backup);
	b->control = c;
	b->stream = s;
	pb__backup_part__init(&b->part);
	b->part.data.data = b->data;
	rpc_stream_set_ops(s, &backup_ops, b);
	c->env.read_barrier(c->env.arg, backup_on_barrier, b);
}

/*
 * Builds the transaction for the BackupDone method, which records the time of the backup. This is a
 * separate method because only the caller knows when the file is safely on disk.
 */
int ctl_tx_for_backup_done(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__Cluster *old = store_cluster(c->env.store);
	Pb__Cluster *cluster;

	(void)m;
	if (old == NULL)
		return sw_fail(err, SW_EUNAVAIL, "the cluster is not initialized yet");
	cluster = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, old->id);
	cluster->backup_ms = store_tx_now(tx);
	((Pb__IdReply *)reply)->id = old->id;
	return 0;
}
