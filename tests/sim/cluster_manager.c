/*
 * Simulated managers. They run the real code for Raft, the store, the leader's loop and task
 * assignment. A "pass" is one iteration of the leader's loop.
 */
#include "base/mem.h"
#include "tests/sim/cluster.h"

static uint8_t *take_snapshot(void *arg, size_t *ret_n)
{
	struct store_snapshot *s = store_snapshot_begin(((struct manager *)arg)->store);
	size_t capacity = 1 << 22, n = 0, chunk_size;
	uint8_t *p = sw_alloc(capacity);

	while ((chunk_size = store_snapshot_read(s, p + n, capacity - n)) > 0)
		n += chunk_size;
	store_snapshot_end(s);
	*ret_n = n;
	return p;
}

static void complete_proposal(struct manager *m, uint64_t index, uint64_t term, int rc)
{
	sw_list_each_safe (l, &m->proposals) {
		struct pending_proposal *p = sw_list_entry(l, struct pending_proposal, link);

		if (p->index != index)
			continue;
		sw_list_remove(&p->link);
		p->done(p->arg, p->term == term ? rc : SW_EUNKNOWN);
		free(p);
		return;
	}
}

static void apply_entry(void *arg, uint64_t index, const struct consensus_entry *e)
{
	struct manager *m = arg;
	struct world *w = m->world;
	uint64_t digest;
	int rc = 0;

	if (e->type == CONSENSUS_COMMAND)
		rc = store_apply(m->store, index, e->data, e->len, NULL);
	if (rc == SW_ECORRUPT)
		world_fail(w, "a log entry cannot be decoded", index, 0);
	if (rc == SW_EUNSUPP)
		world_fail(w, "a log entry requires a newer release", index,
			   (uint64_t)m->host_number);
	complete_proposal(m, index, e->term, rc);
	if (index >= MAX_COMPARED_INDEX)
		return;
	digest = store_digest(m->store) | 1; /* never 0, because 0 means "no digest yet" */
	if (w->state_digests[index] == 0)
		w->state_digests[index] = digest;
	else if (w->state_digests[index] != digest)
		world_fail(w, "managers have different states at the same index", index,
			   (uint64_t)m->host_number);
	if (!m->is_leader && index % 64 == 0)
		check_allocator_and_scheduler(m);
	/*
	 * The overview holds the counts that the dashboard shows. Once a count is wrong, it stays
	 * wrong, so an occasional check is enough. The managers take turns being checked.
	 */
	if (index % (32 * N_MANAGERS) == 32u * m->host_number)
		check_overview(m);
	if (index > w->max_applied_index) {
		w->max_applied_index = index;
		if (index % 16 == 0)
			check_store(m);
	}
}

static int restore_snapshot(void *arg, uint64_t index, const uint8_t *p, size_t n,
			    struct sw_error *err)
{
	struct manager *m = arg;
	int rc = store_restore(m->store, p, n, err);

	if (rc != 0)
		world_fail(m->world, "a snapshot could not be restored", index, n);
	else if (index < MAX_COMPARED_INDEX &&
		 m->world->state_digests[index] != (store_digest(m->store) | 1))
		world_fail(m->world, "a snapshot differs from the state at its index", index,
			   (uint64_t)m->host_number);
	return rc;
}

static void manager_on_leader_changed(void *arg, bool is_leader, uint64_t leader_id)
{
	(void)leader_id;
	((struct manager *)arg)->is_leader = is_leader;
}

static void manager_on_fatal(void *arg, const struct sw_error *reason)
{
	world_fail(((struct manager *)arg)->world, reason->msg, 0, 0);
}

void manager_init(struct manager *m, struct world *w, int host_number)
{
	static const struct sim_member_ops ops = {
		.take_snapshot = take_snapshot,
		.apply = apply_entry,
		.restore = restore_snapshot,
		.on_leader_changed = manager_on_leader_changed,
		.on_fatal = manager_on_fatal,
	};

	m->world = w;
	m->host_number = host_number;
	sw_list_init(&m->proposals);
	sim_member_init(&m->raft, &w->net, host_number, N_MANAGERS, &ops, m);
}

void manager_boot(struct manager *m)
{
	const struct consensus_core_options options = {.seed = sw_rand_u64(&m->world->sim.rand),
						       .snapshot_transfer_timeout_ms = 3000,
						       .snapshot_after_entries = 300,
						       .snapshot_keep_entries = 100,
						       .chunk_bytes = 4096};

	m->store = store_new();
	store_set_max_format_version(m->store, m->max_format_version);
	m->watcher = (struct store_watcher){.on_change = check_store_change, .arg = m};
	store_watch(m->store, &m->watcher);
	m->leader_logic = leader_new(m->store, sw_rand_u64(&m->world->sim.rand));
	m->assigner = assigner_new(m->store);
	m->overview = overview_new(m->store, &sim_overview_request);
	m->is_leader = m->was_leader = false;
	if (!sim_member_boot(&m->raft, options))
		world_fail(m->world, "the consensus core refused to start",
			   (uint64_t)m->host_number, 0);
}

void manager_crash(struct manager *m)
{
	sim_member_crash(&m->raft);
	for (struct sw_list *l; (l = sw_list_pop(&m->proposals)) != NULL;) {
		struct pending_proposal *p = sw_list_entry(l, struct pending_proposal, link);

		p->done(p->arg, SW_EUNKNOWN);
		free(p);
	}
	overview_free(m->overview);
	assigner_free(m->assigner);
	leader_free(m->leader_logic);
	store_free(m->store);
}

bool manager_propose(struct manager *m, const struct store_tx *tx, void (*done)(void *arg, int rc),
		     void *arg)
{
	uint64_t index, term;
	struct consensus_entry *e;
	struct pending_proposal *p;
	uint8_t *bytes;
	size_t n = store_tx_pack(tx, &bytes);
	int rc;

	e = consensus_entry_new(0, CONSENSUS_COMMAND, bytes, n);
	rc = consensus_core_propose(m->raft.core, m->world->sim.now_ms, &e, 1, &index, &term);
	consensus_entry_unref(e);
	free(bytes);
	if (rc != 0)
		return false;
	p = sw_new(struct pending_proposal);
	*p = (struct pending_proposal){.index = index, .term = term, .done = done, .arg = arg};
	sw_list_append(&m->proposals, &p->link);
	return true;
}

static void pass_on_done(void *arg, int rc)
{
	leader_finish_pass(((struct manager *)arg)->leader_logic, rc);
}

static void run_pass(struct manager *m)
{
	uint64_t now_ms = m->world->sim.now_ms;
	struct store_tx *tx = leader_compute_pass(m->leader_logic, sw_wall_ms(), now_ms);
	uint64_t delay_ms = leader_ms_until_next_pass(m->leader_logic, sw_wall_ms(), now_ms);

	m->next_pass_ms = delay_ms < UINT64_MAX - now_ms ? now_ms + delay_ms : UINT64_MAX;
	if (leader_last_rule_violation(m->leader_logic) != NULL)
		world_fail(m->world, leader_last_rule_violation(m->leader_logic)->rule,
			   leader_last_rule_violation(m->leader_logic)->id, now_ms);
	if (tx == NULL)
		return;
	reboots_check_pass(m, tx);
	if (m->world->scenario != NULL && m->world->scenario->on_pass != NULL)
		m->world->scenario->on_pass(m, tx);
	if (!manager_propose(m, tx, pass_on_done, m))
		leader_finish_pass(m->leader_logic, SW_ENOTLEADER);
	store_tx_free(tx);
}

static void end_leadership(struct manager *m)
{
	leader_end_term(m->leader_logic);
	for (struct sw_list *l; (l = sw_list_pop(&m->proposals)) != NULL;) {
		struct pending_proposal *p = sw_list_entry(l, struct pending_proposal, link);

		p->done(p->arg, SW_EUNKNOWN);
		free(p);
	}
}

void manager_tick(struct manager *m)
{
	uint64_t now_ms = m->world->sim.now_ms;

	if (m->raft.core == NULL) /* the manager is down */
		return;
	sim_member_tick(&m->raft);
	if (m->is_leader && !m->was_leader) {
		leader_begin_term(m->leader_logic, now_ms);
		m->epoch = ++m->world->last_epoch; /* identifies this period of leadership */
	} else if (!m->is_leader && m->was_leader) {
		end_leadership(m);
	}
	m->was_leader = m->is_leader;
	if (m->is_leader && (leader_has_work(m->leader_logic) || now_ms >= m->next_pass_ms ||
			     leader_ms_until_next_pass(m->leader_logic, sw_wall_ms(), now_ms) == 0))
		run_pass(m);
}

void deliver_to_manager(void *arg, int from, int to, const uint8_t *p, size_t n)
{
	sim_member_receive(&((struct world *)arg)->managers[to].raft, from, p, n);
}

struct manager *find_leader(struct world *w)
{
	for (int i = 0; i < N_MANAGERS; i++)
		if (w->managers[i].raft.core != NULL && w->managers[i].was_leader)
			return &w->managers[i];
	return NULL;
}
