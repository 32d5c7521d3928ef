/*
 * Finds the members that answer, but store no entries (docs/protocols/raft.md).
 *
 * A probe tells a member how far it has acknowledged the leader's log. Within that term, Raft never
 * takes such entries away. So a member that lacks them has gone back in time, however late the probe
 * is. It may also have forgotten its votes, and from then on it only answers probes. The leader
 * believes an answer only if it belongs to a recent probe.
 */
#include "base/mem.h"
#include "manager/consensus/core_internal.h"

#include <string.h>

enum {
	PROBE_LIFETIME_MS = 5000,
	STUCK_CHECKS = 25, /* longer than a member takes to name the fault of its disk itself */
	/* Proposals are refused during a transfer, so one that fails is not repeated at once. */
	STEP_ASIDE_INTERVAL_MS = 3000,
};

static struct peer_health peer_of(const struct consensus_core *c, uint64_t id)
{
	for (size_t i = 0; i < SW_COUNT(c->peers); i++)
		if (c->peers[i].id == id)
			return c->peers[i];
	return (struct peer_health){.id = id};
}

/* Returns 0 unless we lead. */
static uint64_t match_index_of(const struct consensus_core *c, uint64_t id)
{
	struct raft *r = (struct raft *)(uintptr_t)&c->raft; /* libraft does not modify *r here */
	raft_index index = 0;

	return consensus_core_is_elected(c) && raft_match_index(r, id, &index) == 0 ? index : 0;
}

static bool answers_probes(const struct consensus_core *c, const struct peer_health *p)
{
	return p->probed_ms != 0 && c->now < p->probed_ms + PROBE_LIFETIME_MS;
}

Pb__ManagerFault consensus_core_own_fault(const struct consensus_core *c)
{
	return fault_is_set(c->loss) ? c->loss : c->disk_fault;
}

static Pb__ManagerFault fault_of(const struct consensus_core *c, uint64_t id)
{
	const struct peer_health p = peer_of(c, id);

	if (id == c->options.raft_id)
		return consensus_core_own_fault(c);
	if (answers_probes(c, &p) && fault_is_set(p.reported_fault))
		return p.reported_fault;
	if (p.n_stuck_checks >= STUCK_CHECKS)
		return PB__MANAGER_FAULT__MANAGER_STUCK;
	return PB__MANAGER_FAULT__MANAGER_OK;
}

/* ---- the leader's decisions ---- */

static bool is_healthy_voter(const struct consensus_core *c, const struct raft_server *s)
{
	if (s->role != RAFT_VOTER || fault_is_set(fault_of(c, s->id)))
		return false;
	return s->id == c->options.raft_id ||
	       (core_can_reach_member(c, s->id) && match_index_of(c, s->id) >= c->barrier_index);
}

static unsigned count_healthy_voters(const struct consensus_core *c)
{
	unsigned n = 0;

	for (unsigned i = 0; i < c->raft.configuration.n; i++)
		n += is_healthy_voter(c, &c->raft.configuration.servers[i]);
	return n;
}

static bool has_healthy_majority(const struct consensus_core *c)
{
	return 2 * count_healthy_voters(c) > core_count_voters(&c->raft.configuration);
}

uint64_t health_choose_successor(const struct consensus_core *c)
{
	uint64_t best_id = 0;

	for (unsigned i = 0; i < c->raft.configuration.n; i++) {
		const struct raft_server *s = &c->raft.configuration.servers[i];

		if (s->id == c->options.raft_id || !is_healthy_voter(c, s))
			continue;
		if (best_id == 0 || match_index_of(c, s->id) > match_index_of(c, best_id))
			best_id = s->id;
	}
	return best_id;
}

/* We can't store a vote for our successor, so the others must be able to elect it without us. */
static void step_aside_if_faulty(struct consensus_core *c)
{
	if (!fault_is_set(c->disk_fault) || !consensus_core_is_elected(c) ||
	    c->now < c->next_step_aside_ms || !has_healthy_majority(c))
		return;
	c->next_step_aside_ms = c->now + STEP_ASIDE_INTERVAL_MS;
	consensus_core_transfer_leadership(c, c->now, 0);
}

/* Whether the member has a loss, while all others seem to be healthy voters, and are a majority. */
static bool is_only_one_missing(const struct consensus_core *c, uint64_t id)
{
	return fault_is_loss(fault_of(c, id)) && consensus_core_is_established_leader(c) &&
	       c->raft.configuration_uncommitted_index == 0 && has_healthy_majority(c) &&
	       count_healthy_voters(c) + 1 == c->raft.configuration.n;
}

static bool is_proof_fresh(const struct consensus_core *c)
{
	return c->proof_index > c->barrier_index && c->now < c->proof_ms + PROBE_LIFETIME_MS;
}

/* Late frames can make a dead member seem healthy. Only a new entry shows that the others commit. */
static void submit_proof(struct consensus_core *c)
{
	static const uint8_t payload[8];

	if (core_submit(c, CONSENSUS_BARRIER, payload, sizeof payload, &c->proof_index) == 0)
		c->proof_ms = c->now;
}

static bool others_have_proof(const struct consensus_core *c, uint64_t lost_id)
{
	for (unsigned i = 0; i < c->raft.configuration.n; i++) {
		uint64_t id = c->raft.configuration.servers[i].id;
		uint64_t stored_index =
			id == c->options.raft_id ? c->durable_index : match_index_of(c, id);

		if (id != lost_id && stored_index < c->proof_index)
			return false;
	}
	return is_proof_fresh(c);
}

void health_describe_member(const struct consensus_core *c, struct consensus_member *m)
{
	const struct peer_health p = peer_of(c, m->raft_id);

	m->answers_probes = answers_probes(c, &p);
	m->fault = fault_of(c, m->raft_id);
	m->may_be_rebuilt = is_only_one_missing(c, m->raft_id) && others_have_proof(c, m->raft_id);
}

/* ---- probes ---- */

static void withdraw(struct consensus_core *c, Pb__ManagerFault loss)
{
	if (!fault_is_set(c->loss))
		c->loss = loss;
	core_schedule_raft_restart(c);
}

static bool proves_loss(const struct consensus_core *c, const struct consensus_frame *probe)
{
	uint64_t term = consensus_core_term(c);

	if (probe->probe.acked_index == 0 || probe->term < term || c->stalled ||
	    c->installing_snapshot)
		return false;
	return term < probe->term || memlog_last_index(&c->log) < probe->probe.acked_index;
}

static void answer_probe(struct consensus_core *c, uint64_t sender_id, const char *address,
			 const struct consensus_frame *probe)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_PROBE_RESULT, .term = probe->term};

	if (proves_loss(c, probe))
		withdraw(c, PB__MANAGER_FAULT__MANAGER_LOG_LOST);
	f.probe_result.sent_ms = probe->probe.sent_ms;
	f.probe_result.fault = (uint8_t)consensus_core_own_fault(c);
	core_send(c, sender_id, address, &f);
}

static void record_answer(struct consensus_core *c, uint64_t sender_id,
			  const struct consensus_frame *f)
{
	uint64_t sent_ms = f->probe_result.sent_ms;

	for (struct peer_health *p = c->peers; p < c->peers + SW_COUNT(c->peers); p++) {
		if (p->id != sender_id || sent_ms <= p->probed_ms || sent_ms > c->now)
			continue;
		p->probed_ms = sent_ms;
		p->reported_fault = PB__MANAGER_FAULT__MANAGER_STUCK;
		if (f->probe_result.fault <= PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED)
			p->reported_fault = (Pb__ManagerFault)f->probe_result.fault;
	}
}

uint64_t health_heard_leader_id(const struct consensus_core *c)
{
	bool is_recent = c->now < c->heard_leader.time_ms + 2 * c->options.election_timeout_ms;

	return is_recent && c->heard_leader.term >= consensus_core_term(c) ? c->heard_leader.id : 0;
}

bool health_on_frame(struct consensus_core *c, uint64_t sender_id, const char *address,
		     const struct consensus_frame *f)
{
	if (f->type == CONSENSUS_FRAME_PROBE) {
		answer_probe(c, sender_id, address, f);
		return true;
	}
	if (f->type == CONSENSUS_FRAME_PROBE_RESULT) {
		record_answer(c, sender_id, f);
		return true;
	}
	if (f->type == CONSENSUS_FRAME_APPEND && f->term >= c->heard_leader.term) {
		c->heard_leader.id = sender_id;
		c->heard_leader.term = f->term;
		c->heard_leader.time_ms = c->now;
	}
	/* A member with a faulty disk does not take the lead, even if it is asked to. */
	return f->type == CONSENSUS_FRAME_TIMEOUT_NOW && fault_is_set(c->disk_fault);
}

static bool is_getting_snapshot(const struct consensus_core *c, uint64_t id)
{
	for (const struct transfer *t = c->transfers; t != NULL; t = t->next)
		if (t->peer_id == id && t->offset > 0)
			return true;
	return false;
}

static struct peer_health check_peer(struct consensus_core *c, const struct raft_server *s)
{
	struct consensus_frame f = {.type = CONSENSUS_FRAME_PROBE, .term = consensus_core_term(c)};
	struct peer_health p = peer_of(c, s->id);
	uint64_t match_index = match_index_of(c, s->id);
	bool is_stuck = consensus_core_is_elected(c) && core_can_reach_member(c, s->id) &&
			match_index == p.match_index && match_index < memlog_last_index(&c->log) &&
			!is_getting_snapshot(c, s->id);

	p.n_stuck_checks = is_stuck ? p.n_stuck_checks + 1 : 0;
	p.match_index = match_index;
	f.probe.sent_ms = c->now;
	f.probe.acked_index = match_index;
	/* A member without a leader asks too, so that it can say why there is none. */
	if (consensus_core_is_elected(c) || consensus_core_leader_id(c, NULL) == 0)
		core_send(c, s->id, s->address, &f);
	return p;
}

void consensus_core_check_health(struct consensus_core *c, uint64_t now,
				 Pb__ManagerFault disk_fault)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	struct peer_health peers[CONSENSUS_MAX_MEMBERS] = {0};

	c->now = now;
	c->disk_fault = disk_fault;
	if (c->had_fatal_error || !c->started)
		return;
	/* Nobody could rebuild the only voter, which can at least still be read. */
	if (fault_is_loss(disk_fault) && !core_is_sole_voter(c) && !c->stalled)
		withdraw(c, disk_fault);
	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id != c->options.raft_id)
			peers[i] = check_peer(c, &conf->servers[i]);
	memcpy(c->peers, peers, sizeof peers);
	for (unsigned i = 0; i < conf->n; i++)
		if (!is_proof_fresh(c) && is_only_one_missing(c, conf->servers[i].id))
			submit_proof(c);
	step_aside_if_faulty(c);
	core_after_event(c);
}
