/*
 * Disaster recovery: moves an existing cluster's state into a new Raft group, whose only member is
 * this manager. The state comes from this manager's log (after a permanent loss of quorum) or from
 * a backup.
 *
 * After a loss of quorum, the operator requests a recovery. This manager writes the IDs of the
 * unreachable managers to a marker file in its state directory, and then exits. On its next start,
 * it creates the group and then removes the marker. If it crashes between these two steps, the
 * recovery is repeated, which is safe because no other manager has joined yet.
 */
#include "base/record.h"
#include "manager/data/migrations.h"
#include "manager/internal.h"

#include "base/assert.h"
#include "base/blocking.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/data/newer_backups.h"
#include "manager/leader/entry.h"
#include "manager/leader/migrate.h"
#include "manager/leader/pause.h"
#include "manager/leader/upgrade.h"
#include "manager/store/events.h"
#include "manager/store/reasons.h"
#include "manager/volumes/backup/origin.h"
#include "manager/volumes/requests.h"
#include "proto/backup/backup_rules.h"
#include "proto/cluster.h"
#include "proto/msg.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

enum { MARKER_BYTES_MAX = 1024 };

struct recovery {
	struct manager *manager;
	struct store *store; /* a temporary store in which the state is rebuilt */
	/*
	 * Node IDs of the managers that are lost (unreachable), one per line. NULL means that all
	 * other managers are lost.
	 */
	const char *lost_ids;
	bool is_from_backup;
};

static void recovery_apply(void *arg, uint64_t index, const uint8_t *data, size_t n)
{
	struct recovery *r = arg;
	struct sw_error err = {0};

	if (store_apply(r->store, index, data, n, &err) == SW_EUNSUPP)
		manager_fatal(r->manager, &err);
}

static void *recovery_snapshot_begin(void *arg)
{
	return store_snapshot_begin(((struct recovery *)arg)->store);
}

static size_t recovery_snapshot_next(void *snapshot, uint8_t *buf, size_t cap)
{
	return store_snapshot_read(snapshot, buf, cap);
}

static void recovery_snapshot_end(void *snapshot)
{
	store_snapshot_end(snapshot);
}

static int recovery_restore_snapshot(void *arg, uint64_t index, const uint8_t *data, size_t n,
				     struct sw_error *err)
{
	(void)index;
	return store_restore(((struct recovery *)arg)->store, data, n, err);
}

/* Adds this manager's node to the state. */
static void add_own_node(const struct manager *m, struct store_tx *tx)
{
	const Pb__Cluster *c = store_cluster(store_tx_get_store(tx));
	const struct ca_bootstrap params = {.node_id = m->node_id,
					    .raft_id = m->raft_id,
					    .cert = m->cert,
					    .n_ca_rotations = c != NULL ? c->ca_version : 0,
					    .manager_address = m->options.advertise_address};

	ca_add_first_manager(tx, &params);
}

/* The original may still be running, as during a rehearsal, and its volume backups are not ours. */
static void rename_backup_origin(const struct recovery *r, struct store_tx *tx)
{
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, store_cluster(r->store)->id);
	sw_autofree char *old = origin_of_cluster(c);
	sw_autofree char *origin = backup_origin_after_restore(old, r->manager->node_id);

	msg_set_str(&c->backup_origin, origin);
}

/*
 * Adjusts the recovered state: the other managers become workers. If a former manager reconnects,
 * it is denied manager access and learns its new role.
 */
static void recovery_on_new_raft_group(void *arg, uint64_t index)
{
	struct recovery *r = arg;
	struct store_tx *tx = store_tx_new(r->store, sw_wall_ms());
	sw_autofree uint8_t *packed_tx = NULL;
	struct store_iter it = {0};
	size_t packed_len;

	/* The stored nodes may never return, so this can't wait for their reports. */
	upgrade_lift_to_floor(tx);
	migrate_objects(&(struct migration){0}, tx, SIZE_MAX);
	for (const struct store_object *object;
	     (object = store_next(r->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *node = (const Pb__Node *)object;
		Pb__Node *edited;

		if (object->id == r->manager->node_id ||
		    (node->raft_id == 0 && node->spec->role != PB__NODE_ROLE__MANAGER))
			continue;
		edited = store_tx_edit(tx, PB__KIND__KIND_NODE, object->id);
		edited->spec->role = PB__NODE_ROLE__WORKER;
		edited->spec_version = edited->version + 1;
		edited->raft_id = 0;
		msg_set_str(&edited->manager_address, "");
		/*
		 * Any manager certificate that the node received before now will grant only a
		 * worker's rights (see ca_admit), even if the recovered state has no record of that
		 * certificate.
		 */
		edited->manager_cert_signed_ms = store_tx_now(tx);
		if (r->lost_ids != NULL &&
		    strstr(r->lost_ids, sw_id_format(object->id).text) == NULL)
			continue;
		/* A lost node is marked as down, so that its tasks are replaced at once. */
		edited->state = PB__NODE_STATE__NODE_DOWN;
		edited->state_ms = store_tx_now(tx);
		node_set_message(tx, edited, PB__NODE_REASON__NODE_REASON_OTHER,
				 "the cluster was recovered without this node");
	}
	volumes_distrust_records(tx);
	if (store_node(r->store, r->manager->node_id) == NULL)
		add_own_node(r->manager, tx);
	if (r->is_from_backup && store_cluster(r->store) != NULL)
		rename_backup_origin(r, tx);
	if (r->is_from_backup)
		newer_backups_begin_surveys(tx, r->manager->bootstrap->saved_ms);
	if (r->is_from_backup && r->manager->bootstrap->starts_paused) {
		pause_begin(tx);
	} else if (r->is_from_backup) {
		entry_pause_after_restore(tx);
		migrations_put_off(tx);
	}
	events_add(tx, &r->manager->rand,
		   &(struct event){"cluster", "recover", 0, "",
				   "the cluster was recovered without its other managers"});
	events_record_changes(tx, &r->manager->rand);
	packed_len = store_tx_pack(tx, &packed_tx);
	SW_ASSERT(store_apply(r->store, index, packed_tx, packed_len, NULL) == 0);
	store_tx_free(tx);
}

static char *marker_path(const struct manager *m)
{
	return sw_asprintf("%s/recover", m->options.state_dir);
}

/* Writes the marker and makes the manager exit. `arg` points to the manager. */
int recovery_schedule_for_next_start(void *arg, struct sw_error *err)
{
	SW_ALLOW_BLOCKING(); /* this is rare, and the file is small */
	sw_autofree char *path = marker_path(arg);
	struct sw_buf lost_ids = SW_BUF_INIT(MARKER_BYTES_MAX);
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	size_t n_managers = membership_list_managers(arg, managers, CLUSTER_MANAGERS_MAX);
	int rc;

	for (size_t i = 0; i < n_managers; i++)
		if (!managers[i].reachable)
			sw_buf_addf(&lost_ids, "%s\n", sw_id_format(managers[i].node_id).text);
	rc = sw_write_file(path, lost_ids.data, lost_ids.len, 0600, err);
	sw_buf_fini(&lost_ids);
	if (rc == 0)
		raise(SIGTERM); /* shuts down cleanly once the reply has been sent */
	return rc;
}

/*
 * Empties the marker before unlinking it, because a power failure could undo the unlink. An empty
 * marker is ignored. An intact one would trigger another recovery, which would drop any managers
 * that had joined in the meantime.
 */
static int remove_marker(const char *path, struct sw_error *err)
{
	int rc = sw_write_file(path, "", 0, 0600, err);

	if (rc == 0)
		unlink(path);
	return rc;
}

/* Returns the state machine through which the consensus layer reads and updates r->store. */
static struct consensus_fsm recovery_fsm(struct recovery *r)
{
	return (struct consensus_fsm){.apply = recovery_apply,
				      .snapshot_begin = recovery_snapshot_begin,
				      .snapshot_next = recovery_snapshot_next,
				      .snapshot_end = recovery_snapshot_end,
				      .restore = recovery_restore_snapshot,
				      .arg = r};
}

int recovery_run_if_scheduled(struct manager *m, const char *raft_dir, struct sw_error *err)
{
	struct recovery r = {.manager = m};
	const struct consensus_fsm fsm = recovery_fsm(&r);
	sw_autofree char *path = marker_path(m);
	sw_autofree char *marker = NULL;
	size_t marker_len = 0;
	int rc = sw_record_read(path, MARKER_BYTES_MAX, &marker, &marker_len, err);

	/* A marker that is passed over now would tear the cluster apart at some later start. */
	if (rc == SW_EIO)
		return rc;
	if (rc != 0 || marker_len == 0)
		return 0;
	r.lost_ids = marker;
	r.store = store_new();
	rc = consensus_recover(raft_dir, m->raft_id, m->options.advertise_address, &fsm,
			       recovery_on_new_raft_group, err);
	store_free(r.store);
	if (rc == 0)
		rc = remove_marker(path, err);
	if (rc == 0)
		sw_info("cluster recovered: this node is now the only manager");
	/*
	 * Pretend that the leader was lost long ago, so that the agents get extra time to
	 * reconnect, as they would after a long outage.
	 */
	m->leaderless_since_ms = 1;
	return rc;
}

/* ---- from a backup ---- */

static char *backup_path(const struct manager *m)
{
	return sw_asprintf("%s/restore", m->options.state_dir);
}

int recovery_restore_backup(struct manager *m, const char *raft_dir, struct sw_error *err)
{
	struct recovery r = {.manager = m, .store = store_new(), .is_from_backup = true};
	const struct consensus_fsm fsm = recovery_fsm(&r);
	sw_autofree char *path = backup_path(m);
	char *state = NULL;
	size_t state_len = 0;
	int rc = sw_record_read(path, CLUSTER_BACKUP_STATE_BYTES_MAX, &state, &state_len, err);

	if (rc == 0)
		rc = store_restore(r.store, state, state_len, err);
	if (rc == 0)
		rc = consensus_bootstrap_from_state(
			raft_dir, m->raft_id, m->options.advertise_address,
			store_applied_index(r.store), m->bootstrap->term, &fsm,
			recovery_on_new_raft_group, err);
	if (state != NULL)
		explicit_bzero(state, state_len);
	free(state);
	store_free(r.store);
	m->leaderless_since_ms = 1; /* long ago, so agents get extra time to reconnect */
	return rc;
}

void recovery_delete_backup(const struct manager *m)
{
	sw_autofree char *path = backup_path(m);

	unlink(path);
}
