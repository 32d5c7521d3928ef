/*
 * Changes the membership of the Raft group, one member at a time. A new member starts as a standby
 * (which gets the log but has no vote), and becomes a voter once it has caught up. Each step waits
 * until guard_is_change_allowed reports that the step is safe.
 *
 * This file also has the functions that query the state of a `struct consensus_core`.
 */
#include "base/mem.h"
#include "manager/consensus/core_internal.h"

#include <stdio.h>
#include <string.h>

enum { ROLE_REMOVED = -1 }; /* used in place of a libraft role, to remove the member */
enum { POLL_MS = 20, ADD_TIMEOUT_MS = 60000, REMOVE_TIMEOUT_MS = 10000 };
enum { MAX_LAG_ENTRIES = 64 }; /* a member this close to the leader counts as caught up */

static void end_change(struct consensus_core *c, int status, uint64_t index)
{
	c->membership_change = (struct membership_change){0};
	c->io.on_membership_change_done(c->io.arg, status, index);
}

/*
 * Returns the address to record for the existing member `s`. This is normally its current address.
 * If the member being added has taken over that address, the result is a placeholder, because
 * libraft refuses duplicates. The placeholder stays until `s` reports its new address.
 */
static const char *address_to_record(const struct consensus_core *c, const struct raft_server *s,
				     char buf[64])
{
	if (c->membership_change.kind != CHANGE_ADD ||
	    strcmp(s->address, c->membership_change.address) != 0)
		return s->address;
	snprintf(buf, 64, "moved-%llu.invalid:1", (unsigned long long)s->id);
	return buf;
}

/*
 * Submits a configuration that gives `role` to the member `c->membership_change.raft_id`. The role
 * may be ROLE_REMOVED.
 */
static int submit_change(struct consensus_core *c, int role)
{
	const struct raft_configuration *old_conf = &c->raft.configuration;
	struct raft_configuration conf;
	struct raft_buffer buf = {0};
	bool is_in_old_conf = false;
	int rc = 0;

	raft_configuration_init(&conf);
	for (unsigned i = 0; i < old_conf->n && rc == 0; i++) {
		const struct raft_server *s = &old_conf->servers[i];
		char placeholder[64];

		if (s->id != c->membership_change.raft_id)
			rc = raft_configuration_add(&conf, s->id,
						    address_to_record(c, s, placeholder), s->role);
		else if (role != ROLE_REMOVED)
			rc = raft_configuration_add(&conf, s->id, c->membership_change.address,
						    role);
		is_in_old_conf = is_in_old_conf || s->id == c->membership_change.raft_id;
	}
	if (rc == 0 && !is_in_old_conf && role != ROLE_REMOVED)
		rc = raft_configuration_add(&conf, c->membership_change.raft_id,
					    c->membership_change.address, role);
	if (rc == 0)
		rc = raft_configuration_encode(&conf, &buf);
	raft_configuration_close(&conf);
	if (rc != 0)
		return rc == RAFT_DUPLICATEADDRESS ? SW_EEXIST : SW_EINTERNAL;
	rc = core_submit(c, CONSENSUS_CONF_CHANGE, buf.base, buf.len,
			 &c->membership_change.conf_index);
	raft_free(buf.base);
	return rc;
}

/*
 * Submits the change if it is safe to do so now; otherwise a later tick tries again. A permanent
 * error ends the change.
 */
static void try_submit_change(struct consensus_core *c, int role, enum change_step next_step)
{
	const struct raft_server *s =
		core_find_server(&c->raft.configuration, c->membership_change.raft_id);
	int rc;

	if (!guard_is_change_allowed(c, c->membership_change.raft_id,
				     /* is_address_change */ s != NULL && (int)s->role == role))
		return;
	rc = submit_change(c, role);
	if (rc == 0)
		c->membership_change.step = next_step;
	else if (rc != SW_EPRECOND && rc != SW_ENOTLEADER)
		end_change(c, rc, 0);
}

/*
 * Whether the member is at most MAX_LAG_ENTRIES entries behind our log. Always false unless we are
 * the leader.
 */
static bool is_caught_up(const struct consensus_core *c, uint64_t id)
{
	struct raft *r = (struct raft *)(uintptr_t)&c->raft; /* libraft does not modify *r here */
	raft_index match_index = 0;

	return raft_state(r) == RAFT_LEADER && raft_match_index(r, id, &match_index) == 0 &&
	       match_index != 0 && match_index + MAX_LAG_ENTRIES >= raft_last_index(r);
}

/*
 * A standby becomes a voter once it has caught up. We don't use libraft's own catch-up mechanism,
 * because it makes an up-to-date standby wait for the next entry, which may never come.
 */
static void promote_if_caught_up(struct consensus_core *c)
{
	const struct raft_server *s =
		core_find_server(&c->raft.configuration, c->membership_change.raft_id);

	if (s == NULL || s->role != RAFT_STANDBY) {
		end_change(c, SW_EUNKNOWN, 0);
		return;
	}
	if (!is_caught_up(c, c->membership_change.raft_id))
		return;
	c->membership_change.step = STEP_SUBMIT_PROMOTION;
	try_submit_change(c, RAFT_VOTER, STEP_AWAIT_PROMOTION);
}

static void begin_change(struct consensus_core *c)
{
	const struct raft_server *s =
		core_find_server(&c->raft.configuration, c->membership_change.raft_id);

	if (c->membership_change.kind == CHANGE_REMOVE && s == NULL)
		end_change(c, SW_ENOTFOUND, 0);
	else if (c->membership_change.kind == CHANGE_REMOVE)
		try_submit_change(c, ROLE_REMOVED, STEP_AWAIT_APPLY);
	else if (s == NULL)
		try_submit_change(c, RAFT_STANDBY, STEP_AWAIT_APPLY);
	else if (s->role == RAFT_VOTER && strcmp(s->address, c->membership_change.address) == 0)
		end_change(c, 0, c->applied_conf.conf_index);
	else if (s->role == RAFT_VOTER)
		/* Only the address changes, so skip straight to the last step. */
		try_submit_change(c, RAFT_VOTER, STEP_AWAIT_PROMOTION);
	else
		c->membership_change.step = STEP_CATCH_UP; /* the member is already a standby */
}

void members_tick(struct consensus_core *c)
{
	if (c->membership_change.kind == CHANGE_NONE || raft_state(&c->raft) != RAFT_LEADER ||
	    c->now < c->membership_change.next_poll_ms)
		return;
	c->membership_change.next_poll_ms = c->now + POLL_MS;
	if (c->now >= c->membership_change.deadline_ms) {
		bool may_still_commit = c->membership_change.step == STEP_AWAIT_APPLY ||
					c->membership_change.step == STEP_AWAIT_PROMOTION;

		end_change(c, may_still_commit ? SW_EUNKNOWN : SW_ETIMEOUT, 0);
	} else if (c->membership_change.step == STEP_SUBMIT) {
		begin_change(c);
	} else if (c->membership_change.step == STEP_CATCH_UP) {
		promote_if_caught_up(c);
	} else if (c->membership_change.step == STEP_SUBMIT_PROMOTION) {
		try_submit_change(c, RAFT_VOTER, STEP_AWAIT_PROMOTION);
	}
}

void members_on_entry_applied(struct consensus_core *c, uint64_t index)
{
	if (c->membership_change.kind == CHANGE_NONE || c->membership_change.conf_index != index ||
	    index == 0)
		return;
	if (c->membership_change.step == STEP_AWAIT_APPLY &&
	    c->membership_change.kind == CHANGE_ADD) {
		c->membership_change.step = STEP_CATCH_UP;
		c->membership_change.next_poll_ms = c->now;
	} else if (c->membership_change.step == STEP_AWAIT_APPLY ||
		   c->membership_change.step == STEP_AWAIT_PROMOTION) {
		end_change(c, 0, index);
	}
}

void members_abort_change(struct consensus_core *c)
{
	bool may_still_commit = c->membership_change.step == STEP_AWAIT_APPLY ||
				c->membership_change.step == STEP_AWAIT_PROMOTION;

	if (c->membership_change.kind != CHANGE_NONE)
		end_change(c, may_still_commit ? SW_EUNKNOWN : SW_ENOTLEADER, 0);
}

uint64_t members_next_tick_ms(const struct consensus_core *c)
{
	return c->membership_change.kind != CHANGE_NONE ? c->membership_change.next_poll_ms
							: UINT64_MAX;
}

static int request_change(struct consensus_core *c, uint64_t now, enum change_kind kind,
			  uint64_t id, const char *address)
{
	c->now = now;
	if (c->had_fatal_error || c->stalled || c->restart_pending || !c->started ||
	    raft_state(&c->raft) != RAFT_LEADER)
		return SW_ENOTLEADER;
	if (c->membership_change.kind != CHANGE_NONE)
		return SW_EPRECOND;
	c->membership_change = (struct membership_change){
		.kind = kind, .step = STEP_SUBMIT, .raft_id = id, .next_poll_ms = now};
	c->membership_change.deadline_ms =
		now + (kind == CHANGE_ADD ? ADD_TIMEOUT_MS : REMOVE_TIMEOUT_MS);
	if (address != NULL)
		strncpy(c->membership_change.address, address,
			sizeof c->membership_change.address - 1);
	return 0;
}

int consensus_core_add_member(struct consensus_core *c, uint64_t now, uint64_t id,
			      const char *address)
{
	if (id == 0 || address[0] == 0 || strlen(address) > CONSENSUS_MAX_ADDRESS_LEN)
		return SW_EINVAL;
	if (c->started && core_find_server(&c->raft.configuration, id) == NULL &&
	    c->raft.configuration.n >= CONSENSUS_MAX_MEMBERS)
		return SW_EFULL;
	return request_change(c, now, CHANGE_ADD, id, address);
}

/*
 * A leader never removes itself: it transfers leadership, so that the next leader can do the
 * removal.
 */
int consensus_core_remove_member(struct consensus_core *c, uint64_t now, uint64_t id)
{
	if (id == c->options.raft_id && c->started && raft_state(&c->raft) == RAFT_LEADER) {
		if (core_count_voters(&c->raft.configuration) == 1)
			return SW_EPRECOND;
		consensus_core_transfer_leadership(c, now, 0); /* 0: to any suitable voter */
		return SW_ENOTLEADER;
	}
	/*
	 * Cancel a pending addition of the same member. A standby that never catches up would
	 * otherwise block its own removal for ADD_TIMEOUT_MS.
	 */
	if (c->membership_change.kind == CHANGE_ADD && c->membership_change.raft_id == id &&
	    c->membership_change.step == STEP_CATCH_UP)
		end_change(c, SW_ECANCELED, 0);
	return request_change(c, now, CHANGE_REMOVE, id, NULL);
}

/* ---- queries ---- */

bool consensus_core_is_elected(const struct consensus_core *c)
{
	return c->started && !c->had_fatal_error && !c->restart_pending && !c->stalled &&
	       c->is_elected;
}

/* A new leader is established once it has applied the barrier, the first entry of its term. */
bool consensus_core_is_established_leader(const struct consensus_core *c)
{
	return consensus_core_is_elected(c) && c->barrier_index != 0 &&
	       c->applied_index >= c->barrier_index;
}

uint64_t consensus_core_leader_id(const struct consensus_core *c, const char **ret_address)
{
	struct raft *r = (struct raft *)(uintptr_t)&c->raft; /* raft_leader does not modify *r */
	const char *address = NULL;
	raft_id id = 0;

	if (c->started && !c->had_fatal_error && !c->restart_pending)
		raft_leader(r, &id, &address);
	/* While libraft gets no frames, calls and reports must still find the leader. */
	if (!c->had_fatal_error && (c->stalled || fault_is_set(c->loss))) {
		id = health_heard_leader_id(c);
		address = NULL;
	}
	if (ret_address != NULL)
		*ret_address = id != 0 && address != NULL ? address : "";
	return id;
}

uint64_t consensus_core_term(const struct consensus_core *c)
{
	return c->started ? raft_current_term(&c->raft) : c->term;
}

uint64_t consensus_core_applied_index(const struct consensus_core *c)
{
	return c->applied_index;
}

uint64_t consensus_core_commit_index(const struct consensus_core *c)
{
	return c->commit_index;
}

uint64_t consensus_core_last_index(const struct consensus_core *c)
{
	return memlog_last_index(&c->log);
}

uint64_t consensus_core_last_term(const struct consensus_core *c)
{
	return memlog_term(&c->log, memlog_last_index(&c->log));
}

const struct consensus_entry *consensus_core_entry(const struct consensus_core *c, uint64_t index)
{
	return memlog_get(&c->log, index);
}

uint64_t consensus_core_snapshot_index(const struct consensus_core *c)
{
	return c->snapshot.index;
}

bool consensus_core_has_failed(const struct consensus_core *c)
{
	return c->had_fatal_error;
}

bool core_can_reach_member(const struct consensus_core *c, uint64_t id)
{
	for (size_t i = 0; i < CONSENSUS_MAX_MEMBERS; i++)
		if (c->contacts[i].id == id)
			return c->now < c->contacts[i].time_ms + 2 * c->options.election_timeout_ms;
	return false;
}

uint64_t consensus_core_applied_conf_index(const struct consensus_core *c)
{
	return c->applied_conf.conf_index;
}

static void fill_member(const struct consensus_core *c, const struct raft_server *s,
			uint64_t leader_id, struct consensus_member *m)
{
	*m = (struct consensus_member){.raft_id = s->id, .voter = s->role == RAFT_VOTER};
	strncpy(m->address, s->address, sizeof m->address - 1);
	m->self = s->id == c->options.raft_id;
	m->leader = s->id == leader_id;
	m->reachable = m->self || core_can_reach_member(c, s->id);
	m->caught_up = m->self || (c->started && is_caught_up(c, s->id));
	health_describe_member(c, m);
}

size_t consensus_core_members(const struct consensus_core *c, struct consensus_member *out,
			      size_t cap)
{
	uint64_t leader_id = consensus_core_leader_id(c, NULL);
	struct raft_configuration conf;
	size_t n = 0;

	/*
	 * After a restart, no entry is applied until there is a leader. Until then, report the
	 * latest configuration in the log, because its members are the ones that can elect a
	 * leader.
	 */
	if (c->started && (leader_id == 0 || fault_is_set(c->loss)) &&
	    c->raft.configuration.n > 0) {
		for (; n < c->raft.configuration.n && n < cap; n++)
			fill_member(c, &c->raft.configuration.servers[n], leader_id, &out[n]);
		return n;
	}
	if (c->applied_conf.conf == NULL ||
	    !core_decode_conf(c->applied_conf.conf, c->applied_conf.conf_len, &conf))
		return 0;
	for (; n < conf.n && n < cap; n++)
		fill_member(c, &conf.servers[n], leader_id, &out[n]);
	raft_configuration_close(&conf);
	return n;
}

uint8_t *consensus_core_initial_conf(uint64_t id, const char *address, size_t *ret_n)
{
	struct raft_configuration conf;
	struct raft_buffer buf = {0};
	uint8_t *p = NULL;

	raft_configuration_init(&conf);
	if (raft_configuration_add(&conf, id, address, RAFT_VOTER) == 0 &&
	    raft_configuration_encode(&conf, &buf) == 0) {
		p = sw_memdup(buf.base, buf.len);
		*ret_n = buf.len;
		raft_free(buf.base);
	}
	raft_configuration_close(&conf);
	return p;
}

void consensus_core_disable_guards(struct consensus_core *c, uint32_t mask)
{
	c->disabled_guards = mask;
}
