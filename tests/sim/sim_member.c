#include "tests/sim/sim_member.h"

#include "base/mem.h"

#include <string.h>

/* ---- callbacks from the consensus core ---- */

static bool io_set_term(void *arg, uint64_t term, uint64_t vote)
{
	return sim_disk_set_term(((struct sim_member *)arg)->disk, term, vote);
}

static void io_write(void *arg, uint64_t seq, uint64_t first_index,
		     struct consensus_entry *const *e, size_t n)
{
	sim_disk_write(((struct sim_member *)arg)->disk, seq, first_index, e, n);
}

static void io_commit_snapshot(void *arg, uint64_t seq, const struct consensus_snapshot_meta *meta,
			       uint64_t first_kept_index)
{
	struct sim_member *m = arg;

	sim_disk_write_snapshot(m->disk, seq, meta, first_kept_index, m->snapshot,
				m->snapshot_size);
}

static void io_install_snapshot(void *arg, uint64_t seq, const struct consensus_snapshot_meta *meta,
				const uint8_t *p, size_t n)
{
	sim_disk_write_snapshot(((struct sim_member *)arg)->disk, seq, meta, 0, p, n);
}

static void io_take_snapshot(void *arg, const struct consensus_snapshot_meta *meta)
{
	struct sim_member *m = arg;

	(void)meta;
	free(m->snapshot);
	m->snapshot = m->ops->take_snapshot(m->arg, &m->snapshot_size);
	m->is_writing_snapshot = true;
}

/* Implements the two callbacks that delete snapshots. The simulated disk has no files to delete. */
static void io_ignore_deletion(void *arg, uint64_t index)
{
	(void)arg;
	(void)index;
}

struct snapshot_reader {
	size_t size;
	uint8_t data[];
};

static void *io_open_snapshot(void *arg, uint64_t index, uint64_t *size)
{
	struct sim_member *m = arg;
	struct snapshot_reader *r = NULL;
	struct consensus_disk_state state;
	const uint8_t *p;
	size_t n;

	sim_disk_load(m->disk, &state, &p, &n);
	if (state.snapshot.index == index) {
		r = sw_alloc(sizeof *r + n);
		r->size = n;
		memcpy(r->data, p, n);
		*size = n;
	}
	consensus_disk_state_fini(&state);
	return r;
}

static size_t io_read_snapshot(void *arg, void *snapshot, uint64_t offset, uint8_t *buf, size_t cap)
{
	const struct snapshot_reader *r = snapshot;

	(void)arg;
	if (cap > r->size - offset)
		cap = r->size - offset;
	memcpy(buf, r->data + offset, cap);
	return cap;
}

static void io_close_snapshot(void *arg, void *snapshot)
{
	(void)arg;
	free(snapshot);
}

static bool io_send(void *arg, uint64_t id, const char *address, const uint8_t *p, size_t n)
{
	struct sim_member *m = arg;

	(void)address;
	return sim_net_send(m->net, m->host_number, (int)id - 1, p, n);
}

static void io_apply(void *arg, uint64_t index, const struct consensus_entry *e)
{
	struct sim_member *m = arg;

	m->ops->apply(m->arg, index, e);
}

static int io_restore(void *arg, uint64_t index, const uint8_t *p, size_t n, struct sw_error *err)
{
	struct sim_member *m = arg;

	return m->ops->restore(m->arg, index, p, n, err);
}

static void io_on_leader_changed(void *arg, bool is_leader, uint64_t leader_id)
{
	struct sim_member *m = arg;

	m->ops->on_leader_changed(m->arg, is_leader, leader_id);
}

static void io_on_members_changed(void *arg)
{
	(void)arg;
}

static void io_on_membership_change_done(void *arg, int status, uint64_t index)
{
	struct sim_member *m = arg;

	if (m->ops->on_membership_change_done != NULL)
		m->ops->on_membership_change_done(m->arg, status, index);
}

static void io_on_fatal(void *arg, const struct sw_error *reason)
{
	struct sim_member *m = arg;

	m->ops->on_fatal(m->arg, reason);
}

/* ---- lifecycle ---- */

static void after_step(struct sim_member *m)
{
	if (m->ops->after_step != NULL)
		m->ops->after_step(m->arg);
}

static void disk_on_written(void *arg, uint64_t seq)
{
	struct sim_member *m = arg;

	if (m->core != NULL)
		consensus_core_mark_durable(m->core, m->net->sim->now_ms, seq);
	after_step(m);
}

/*
 * Encodes, in libraft's format, a configuration in which every member is a voter. The encoding
 * starts with a version byte and a 64-bit count. Each member then has a 64-bit ID, an address
 * ("m0", "m1", ...) and a role. The result is padded to a multiple of 8 bytes.
 */
static size_t encode_configuration(int n_members, uint8_t out[128])
{
	size_t offset = 9;

	memset(out, 0, 128);
	out[0] = 1;
	out[1] = (uint8_t)n_members;
	for (int i = 0; i < n_members; i++, offset += 12) {
		out[offset] = (uint8_t)(i + 1);
		out[offset + 8] = 'm';
		out[offset + 9] = (uint8_t)('0' + i);
		out[offset + 11] = 1;
	}
	return (offset + 7) / 8 * 8;
}

void sim_member_init(struct sim_member *m, struct sim_net *net, int host_number, int n_voters,
		     const struct sim_member_ops *ops, void *arg)
{
	uint8_t configuration[128];
	struct consensus_entry *entry;

	*m = (struct sim_member){.net = net, .host_number = host_number, .ops = ops, .arg = arg};
	m->disk = sim_disk_new(net->sim, disk_on_written, m);
	if (n_voters == 0)
		return;
	entry = consensus_entry_new(1, CONSENSUS_CONF_CHANGE, configuration,
				    encode_configuration(n_voters, configuration));
	sim_disk_write(m->disk, 0, 1, &entry, 1);
	consensus_entry_unref(entry);
	sim_disk_set_term(m->disk, 1, 0);
}

void sim_member_fini(struct sim_member *m)
{
	sim_disk_free(m->disk);
	free(m->snapshot);
}

bool sim_member_boot(struct sim_member *m, struct consensus_core_options options)
{
	const struct consensus_io io = {io_set_term,
					io_write,
					io_commit_snapshot,
					io_install_snapshot,
					io_take_snapshot,
					io_ignore_deletion,
					io_ignore_deletion,
					io_open_snapshot,
					io_read_snapshot,
					io_close_snapshot,
					io_send,
					io_apply,
					io_restore,
					io_on_leader_changed,
					io_on_members_changed,
					io_on_membership_change_done,
					io_on_fatal,
					m};
	struct consensus_disk_state state;
	const uint8_t *p;
	size_t n;

	options.raft_id = (uint64_t)m->host_number + 1;
	options.address = "m";
	m->is_writing_snapshot = false;
	sim_disk_load(m->disk, &state, &p, &n);
	if (m->loss == PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED) {
		consensus_disk_state_fini(&state);
		state = (struct consensus_disk_state){0};
	}
	state.loss = m->loss;
	if (state.snapshot.index > 0)
		m->ops->restore(m->arg, state.snapshot.index, p, n, NULL);
	return consensus_core_new(&options, &io, &state, m->net->sim->now_ms, &m->core, NULL) == 0;
}

void sim_member_crash(struct sim_member *m)
{
	consensus_core_free(m->core);
	m->core = NULL;
	sim_disk_crash(m->disk);
}

void sim_member_tick(struct sim_member *m)
{
	uint64_t now = m->net->sim->now_ms;

	if (m->is_writing_snapshot && sim_chance(m->net->sim, 10)) {
		m->is_writing_snapshot = false;
		/*
		 * Let 90% of snapshots succeed. Report their size as 0, because large snapshots
		 * would make the core take them less often.
		 */
		consensus_core_snapshot_taken(m->core, now, sim_chance(m->net->sim, 90), 0);
	}
	if (consensus_core_next_tick(m->core) <= now)
		consensus_core_tick(m->core, now);
	after_step(m);
}

void sim_member_receive(struct sim_member *m, int from_host_number, const uint8_t *p, size_t n)
{
	if (m->core == NULL)
		return;
	consensus_core_receive(m->core, m->net->sim->now_ms, (uint64_t)from_host_number + 1, "m", p,
			       n);
	after_step(m);
}
