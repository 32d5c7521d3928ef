/* The duties of the agents in project_sim.c. What they do with their copies is decided by the real plan. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/requests.h"
#include "proto/msg.h"
#include "tests/lib/assignments.h"
#include "tests/sim/project_sim.h"

#include <inttypes.h>
#include <stdio.h>

static void set_group(struct node *n, struct share *s, const Pb__VolumeGroup *g)
{
	bool is_new = s->group == NULL || g == NULL || s->group->transition != g->transition;
	bool was_in_run = s->group != NULL && group_backup(s->group)->is_running;

	if (n->id == MANAGER_ID && was_in_run &&
	    (is_new || !group_is_in_run(g, s->group->backup->run)))
		runs_interrupt();
	msg_free((ProtobufCMessage *)s->group);
	s->group = g != NULL ? msg_clone_of(Pb__VolumeGroup, g) : NULL;
	if (is_new)
		s->report = (Pb__VolumeReport)PB__VOLUME_REPORT__INIT;
}

static void keep(struct share *s, struct data data)
{
	const Pb__GroupMember *m = s->group->members[0];
	struct kept *k = share_find_kept(s, "");

	REQUIRE(k != NULL);
	*k = (struct kept){"", data, m->lineage, m->epoch};
	snprintf(k->name, sizeof k->name, "%s.kept-%" PRIu64, m->name, m->epoch);
}

void node_finish_commit(struct node *n, int volume)
{
	struct share *s = &n->shares[volume];

	if (s->prepared.joint_id != 0 && n->has_decided[s->prepared.joint_id])
		s->mirror = s->prepared;
	s->prepared = (struct side){0};
}

/* Takes one step, so that a crash can come between any two. */
static void settle(struct node *n, int volume)
{
	struct share *s = &n->shares[volume];
	const struct copy_facts facts = share_describe(s, s->group->members[0]);
	enum plan_step step = plan_next_step(s->group, s->group->members[0], n->id, &facts);

	msg_free((ProtobufCMessage *)s->saved);
	s->saved = msg_clone_of(Pb__VolumeGroup, s->group);
	/* The managers never switch to data that is not staged. */
	REQUIRE(step != PLAN_MISSING && step != PLAN_NEWER && step != PLAN_RETIRE);
	if (step == PLAN_KEEP)
		keep(s, s->data);
	if (step == PLAN_DONE)
		s->report.is_settled = true;
	else
		node_take_step(n, volume, 0, step);
	if (step == PLAN_CREATE)
		s->data.is_restored = s->adopted.is_restored = w.has_switched;
}

static void do_step_of_restore(struct node *n, int volume)
{
	struct share *s = &n->shares[volume];
	const Pb__VolumeGroup *g = s->group;
	const struct node *source = &w.nodes[g->operation->unpacker_id - 1];
	const struct share *there = &source->shares[volume];

	if (g->state == PB__GROUP_STATE__GROUP_UNPACKING) {
		s->unpacked = (struct data){w.snapshot.data[volume].write, .is_restored = true};
		s->report.step_is_done = source == n && s->has_target;
	} else if (group_target_id(g) != n->id) {
		return;
	} else if (s->restored.transition == g->transition) {
		s->report.step_is_done = true;
	} else if (!s->restored.state.exists || s->restored.state.instant_ms != 0) {
		s->restored = (struct side){.state.exists = true}; /* it is written to directly */
	} else if (node_is_connected(source) && there->group != NULL &&
		   there->group->transition == g->transition) {
		const Pb__GroupMember *m = g->members[0];

		s->restored = (struct side){
			{true, m->lineage, m->epoch, sim.now_ms}, there->unpacked, g->transition};
	}
}

static void report(const struct node *n, struct share *s)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	char *kept = NULL;

	for (struct kept *k = s->kept; k < s->kept + KEPT_MAX; k++)
		if (*k->name != 0 && k->replacing_epoch == s->group->members[0]->epoch)
			kept = k->name;
	s->report.kept = &kept;
	s->report.n_kept = kept != NULL;
	s->report.node_id = n->id;
	s->report.group_id = s->group->id;
	s->report.transition = s->group->transition;
	s->report.instant_ms = s->mirror.state.instant_ms;
	s->report.joint_id = s->mirror.joint_id;
	s->report.backup = &s->outcome;
	volumes_apply_report(tx, &s->report);
	s->report.kept = NULL;
	REQUIRE(managers_commit(tx) == 0);
}

static void do_duty(struct node *n, int volume)
{
	struct share *s = &n->shares[volume];

	if (s->group == NULL || s->has_job || below(3) == 0)
		return;
	if (s->prepared.joint_id != 0)
		node_finish_commit(n, volume);
	else if (!s->report.is_settled)
		settle(n, volume);
	else if (node_is_connected(n) && group_is_restoring(s->group) && !s->report.step_is_done)
		do_step_of_restore(n, volume);
	else if (node_is_connected(n))
		report(n, s);
}

void duties_run(struct node *n)
{
	for (int volume = 0; node_has_agent(n) && volume < N_VOLUMES; volume++)
		do_duty(n, volume);
}

/* ---- tasks ---- */

static bool may_start(const struct node *n, int service)
{
	if (service >= N_VOLUMES || n->shares[service].group == NULL)
		return true;
	const struct share *s = &n->shares[service];
	enum plan_access access = plan_access(s->group, s->group->members[0], n->id);

	return n->frozen_since_ms == 0 &&
	       (access == ACCESS_GRANTED || (access == ACCESS_IF_SETTLED && s->report.is_settled));
}

bool duties_admit_task(struct node *n, struct task *t)
{
	if (below(2) != 0 || !may_start(n, t->service))
		return false;
	t->is_restored = w.has_switched;
	if (t->service < N_VOLUMES) {
		n->shares[t->service].has_data = true;
		t->is_restored = n->shares[t->service].data.is_restored;
	}
	w.has_started[t->service] |= w.has_switched;
	if (!w.has_switched || n->was_given_up)
		return true;
	/* Invariant 5. */
	REQUIRE(t->service != WEB || w.has_started[DB]);
	REQUIRE(t->service != WORKER || w.has_started[WEB]);
	return true;
}

void duties_let_task_write(struct node *n, const struct task *t)
{
	if (t->service >= N_VOLUMES || t->has_lost_volume || n->frozen_since_ms != 0 ||
	    w.is_silent[t->service])
		return;
	struct data *data = &n->shares[t->service].data;

	REQUIRE(++w.n_writes < WRITES_MAX);
	if (w.overwritten_by[data->write] == 0)
		w.overwritten_by[data->write] = w.n_writes;
	data->write = w.n_writes;
}

/* ---- the session ---- */

static void apply_duties(struct node *n, const Pb__Assignments *m, int volume)
{
	struct share *s = &n->shares[volume];
	bool is_removed = m->snapshot;

	for (size_t i = 0; i < m->n_removed_duties; i++)
		is_removed |= s->group != NULL && m->removed_duties[i] == s->group->id;
	for (size_t i = 0; i < m->n_duties; i++) {
		if (group_find_member(m->duties[i]->group, volume_names[volume]) == NULL)
			continue;
		s->has_target = m->duties[i]->target != NULL;
		set_group(n, s, m->duties[i]->group);
		return;
	}
	if (!is_removed)
		return;
	set_group(n, s, NULL);
	msg_free((ProtobufCMessage *)take_ptr(&s->saved));
	s->restored = (struct side){0};
}

void duties_apply(struct node *n, const Pb__Assignments *m)
{
	for (int volume = 0; volume < N_VOLUMES; volume++)
		apply_duties(n, m, volume);
}

/* undo_sim.c sends the inventory, and the others need none. */
void duties_send_description(struct node *n)
{
	(void)n;
}

/* ---- faults ---- */

void node_restart_agent(struct node *n, int ticks)
{
	n->agent_ticks = ticks;
	runs_lose_source(n);
	for (struct share *s = n->shares; s < n->shares + N_VOLUMES; s++) {
		s->has_target = s->has_job = false;
		s->outcome = (Pb__GroupBackup)PB__GROUP_BACKUP__INIT;
		set_group(n, s, NULL);
		set_group(n, s, s->saved);
		if (s->group != NULL)
			plan_distrust_saved(s->group);
	}
}
