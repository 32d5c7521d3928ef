/*
 * Creates a new Raft group from one member of a group that has lost its quorum.
 *
 * The new group begins with a snapshot of everything in that member's log. The snapshot's index and
 * term are higher than any that the old group reached. Agents reject state that is older than what
 * they have already seen, so the higher index makes them accept the new group at once. If a
 * member of the old group comes back, it finds a higher term and a newer configuration, and steps
 * down.
 */
#include "manager/consensus/consensus.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/fs.h"
#include "manager/consensus/codec.h"
#include "manager/consensus/disk_db.h"

/* How far the new group's index and term are ahead of the old group's; see first_index. */
#define INDEX_JUMP ((uint64_t)1 << 32)
#define TERM_JUMP  ((uint64_t)1000)

enum { CHUNK_BYTES = 1 << 20 };

/*
 * Restores the snapshot and applies the whole log, including entries that the old group may never
 * have committed.
 */
static int replay_log(const struct consensus_fsm *fsm, const struct consensus_disk_state *state,
		      const uint8_t *snapshot, size_t snapshot_len, struct sw_error *err)
{
	int rc = state->snapshot.index > 0 ? fsm->restore(fsm->arg, state->snapshot.index, snapshot,
							  snapshot_len, err)
					   : 0;

	for (size_t i = 0; i < state->n_entries && rc == 0; i++) {
		const struct consensus_entry *e = state->entries[i];

		if (state->first_index + i > state->snapshot.index && e->type == CONSENSUS_COMMAND)
			fsm->apply(fsm->arg, state->first_index + i, e->data, e->len);
	}
	return rc;
}

static int serialize_snapshot(const struct consensus_fsm *fsm, struct sw_buf *out,
			      struct sw_error *err)
{
	void *cursor = fsm->snapshot_begin(fsm->arg);
	void *chunk;
	size_t n = 0;

	while ((chunk = sw_buf_reserve(out, CHUNK_BYTES)) != NULL &&
	       (n = fsm->snapshot_next(cursor, chunk, CHUNK_BYTES)) > 0)
		out->len += n;
	fsm->snapshot_end(cursor);
	return chunk != NULL ? 0
			     : sw_fail(err, SW_ETOOBIG, "the cluster's state exceeds %llu MiB",
				       (unsigned long long)(CONSENSUS_MAX_SNAPSHOT_BYTES >> 20));
}

/*
 * Writes the new term, and then the snapshot. If the process dies between the two writes, this
 * manager remains a member of the old group. Its term is then unusually high, which does no harm.
 */
static int write_group(struct disk_db *db, uint64_t term,
		       const struct consensus_snapshot_meta *meta, const struct sw_buf *snapshot,
		       struct sw_error *err)
{
	struct disk_job job = {.kind = DISK_INSTALL_SNAPSHOT,
			       .meta = *meta,
			       .snapshot_data = (const uint8_t *)snapshot->data,
			       .snapshot_len = snapshot->len};
	int rc = disk_db_set_term(db, term, /* vote */ 0, err);

	return rc == 0 ? disk_db_write_batch(db, &job, err) : rc;
}

struct new_group_params {
	uint64_t raft_id;
	const char *address;
	uint64_t old_index, old_term; /* the old group's last index and term */
	const struct consensus_fsm *fsm;
	void (*on_new_group)(void *arg, uint64_t index);
};

/*
 * The nodes may have followed a group that an earlier restore made from the same state, or from a
 * later one. No state tells how far that group got, so the index is the time in microseconds, which
 * grows faster than any log. The jump is for a clock that is behind.
 */
static uint64_t first_index(uint64_t old_index, int64_t now_ms)
{
	uint64_t now_us = now_ms > 0 ? (uint64_t)now_ms * 1000 : 0;

	return now_us > old_index && now_us > 2 * INDEX_JUMP ? now_us : old_index + INDEX_JUMP;
}

static int create_group(struct disk_db *db, const struct new_group_params *params,
			struct sw_error *err)
{
	struct sw_buf snapshot = SW_BUF_INIT(CONSENSUS_MAX_SNAPSHOT_BYTES + CHUNK_BYTES);
	struct consensus_snapshot_meta meta = {0};
	int rc;

	meta.index = meta.conf_index = first_index(params->old_index, sw_wall_ms());
	meta.term = params->old_term + TERM_JUMP;
	meta.conf = consensus_core_initial_conf(params->raft_id, params->address, &meta.conf_len);
	if (meta.conf == NULL)
		return sw_fail(err, SW_EINVAL, "invalid Raft member (ID %llu, address \"%s\")",
			       (unsigned long long)params->raft_id, params->address);
	params->on_new_group(params->fsm->arg, meta.index);
	rc = serialize_snapshot(params->fsm, &snapshot, err);
	if (rc == 0)
		rc = write_group(db, meta.term, &meta, &snapshot, err);
	consensus_snapshot_meta_fini(&meta);
	sw_buf_fini(&snapshot);
	return rc;
}

int consensus_recover(const char *dir, uint64_t raft_id, const char *address,
		      const struct consensus_fsm *fsm,
		      void (*on_new_group)(void *arg, uint64_t index), struct sw_error *err)
{
	struct new_group_params params = {
		.raft_id = raft_id, .address = address, .fsm = fsm, .on_new_group = on_new_group};
	struct consensus_disk_state old_state = {0};
	uint8_t *snapshot = NULL;
	struct disk_db *db = NULL;
	size_t snapshot_len = 0;
	int rc = disk_db_open(dir, &db, err);

	if (rc == 0)
		rc = disk_db_load(db, &old_state, &snapshot, &snapshot_len, err);
	if (rc == 0 && old_state.n_entries == 0 && old_state.snapshot.index == 0)
		rc = sw_fail(err, SW_EPRECOND,
			     "%s is empty: this manager never became a member of the cluster", dir);
	if (rc == 0)
		rc = replay_log(fsm, &old_state, snapshot, snapshot_len, err);
	if (rc == 0) {
		params.old_index = old_state.first_index + old_state.n_entries - 1;
		params.old_term = old_state.term;
		rc = create_group(db, &params, err);
	}
	if (rc == 0 && fault_is_set(old_state.loss)) /* the new group has lost nothing */
		rc = disk_db_set_lost(db, false, err);
	free(snapshot);
	consensus_disk_state_fini(&old_state);
	disk_db_close(db);
	return rc;
}

int consensus_bootstrap_from_state(const char *dir, uint64_t raft_id, const char *address,
				   uint64_t index, uint64_t term, const struct consensus_fsm *fsm,
				   void (*on_new_group)(void *arg, uint64_t index),
				   struct sw_error *err)
{
	struct new_group_params params = {raft_id, address, index, term, fsm, on_new_group};
	struct disk_db *db = NULL;
	int rc;

	if (sw_path_exists(dir))
		return sw_fail(err, SW_EEXIST,
			       "%s already exists: a restored cluster needs a new directory", dir);
	rc = disk_db_open(dir, &db, err);
	if (rc == 0)
		rc = create_group(db, &params, err);
	disk_db_close(db);
	return rc;
}
