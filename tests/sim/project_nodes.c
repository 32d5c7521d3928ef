/* The agents of project_sim.c. What they do with their copies is decided by the real plan. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/requests.h"
#include "proto/msg.h"
#include "tests/lib/assignments.h"
#include "tests/sim/project_sim.h"

#include <inttypes.h>
#include <stdio.h>

static bool has_agent(const struct node *n)
{
	return n->down_ticks == 0 && n->agent_ticks == 0;
}

bool node_is_connected(const struct node *n)
{
	return has_agent(n) && n->cut_ticks == 0;
}

/* ---- duties ---- */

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

/* Returns NULL if there is no such data, and a free entry for "". */
static struct kept *find_kept(struct share *s, const char *name)
{
	for (struct kept *k = s->kept; k < s->kept + KEPT_MAX; k++)
		if (sw_streq(k->name, name))
			return k;
	return NULL;
}

static void keep(struct share *s, struct data data)
{
	const Pb__GroupMember *m = s->group->members[0];
	struct kept *k = find_kept(s, "");

	REQUIRE(k != NULL);
	*k = (struct kept){"", data, m->lineage, m->epoch};
	snprintf(k->name, sizeof k->name, "%s.kept-%" PRIu64, m->name, m->epoch);
}

static void take_step(struct node *n, int volume, enum plan_step step)
{
	struct share *s = &n->shares[volume];

	if (step == PLAN_STAMP) {
		s->stamp_lineage = s->group->members[0]->lineage;
		s->stamp_epoch = s->group->members[0]->epoch;
	} else if (step == PLAN_KEEP || step == PLAN_CLEAR) {
		REQUIRE(step == PLAN_KEEP || s->data.write == 0); /* invariant 4 */
		for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
			t->has_lost_volume |=
				t->service == volume && t->state == PB__TASK_STATE__TASK_RUNNING;
		if (step == PLAN_KEEP)
			keep(s, s->data);
		s->has_kept = true;
		s->has_data = false;
		s->data = (struct data){0};
		s->stamp_lineage = s->stamp_epoch = 0;
	} else if (step == PLAN_ADOPT_RESTORED) {
		REQUIRE(!s->has_data);
		s->has_data = true;
		s->data = s->adopted = s->restored.data;
		s->restored = (struct side){0};
	} else if (step == PLAN_ADOPT_KEPT) {
		struct kept *k = find_kept(s, s->group->members[0]->kept_name);

		REQUIRE(!s->has_data && *k->name != 0);
		s->has_data = true;
		s->data = s->adopted = k->data;
		*k = (struct kept){0};
	} else if (step == PLAN_CREATE) {
		REQUIRE(!s->has_data);
		s->has_data = true;
		s->data = s->adopted = (struct data){.is_restored = w.has_switched};
	} else if (step == PLAN_ADOPT_MIRROR) {
		REQUIRE(!s->has_data);
		s->has_data = true;
		s->data = s->adopted = s->mirror.data;
		s->mirror = (struct side){0};
	} else if (step == PLAN_DELETE_RESTORED) {
		s->restored = (struct side){0};
	} else {
		REQUIRE(step == PLAN_DELETE_MIRROR || step == PLAN_KEEP_MIRROR);
		s->mirror = (struct side){0};
	}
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
	const char *kept_name = s->group->members[0]->kept_name;
	bool has_kept = *kept_name != 0 && find_kept(s, kept_name) != NULL;
	const struct copy_facts facts = {s->has_data,    s->data.write != 0, s->stamp_lineage,
					 s->stamp_epoch, s->mirror.state,    s->restored.state,
					 has_kept};
	enum plan_step step = plan_next_step(s->group, s->group->members[0], n->id, &facts);

	msg_free((ProtobufCMessage *)s->saved);
	s->saved = msg_clone_of(Pb__VolumeGroup, s->group);
	/* The managers never switch to data that is not staged. */
	REQUIRE(step != PLAN_MISSING && step != PLAN_NEWER);
	if (step == PLAN_DONE)
		s->report.is_settled = true;
	else
		take_step(n, volume, step);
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

static void start(struct node *n, struct task *t)
{
	t->state = PB__TASK_STATE__TASK_RUNNING;
	t->is_restored = w.has_switched;
	if (t->service < N_VOLUMES) {
		n->shares[t->service].has_data = true;
		t->is_restored = n->shares[t->service].data.is_restored;
	}
	w.has_started[t->service] |= w.has_switched;
	if (!w.has_switched || n->was_given_up)
		return;
	/* Invariant 5. */
	REQUIRE(t->service != WEB || w.has_started[DB]);
	REQUIRE(t->service != WORKER || w.has_started[WEB]);
}

static void write_once(struct node *n, const struct task *t)
{
	struct data *data = &n->shares[t->service].data;

	REQUIRE(++w.n_writes < WRITES_MAX);
	if (w.overwritten_by[data->write] == 0)
		w.overwritten_by[data->write] = w.n_writes;
	data->write = w.n_writes;
}

static void run_tasks(struct node *n)
{
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++) {
		Pb__TaskStatus status = PB__TASK_STATUS__INIT;
		bool is_writer = t->service < N_VOLUMES && !t->has_lost_volume &&
				 t->state == PB__TASK_STATE__TASK_RUNNING;

		if (is_writer && n->frozen_since_ms == 0 && !w.is_silent[t->service])
			write_once(n, t);
		if (has_agent(n) && t->must_stop && below(4) == 0) {
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
		} else if (has_agent(n) && !t->must_stop && below(2) == 0 &&
			   t->state == PB__TASK_STATE__TASK_READY && may_start(n, t->service)) {
			start(n, t);
		}
		status.task_id = t->id;
		status.state = t->state == PB__TASK_STATE__TASK_ACCEPTED
				       ? PB__TASK_STATE__TASK_READY
				       : t->state;
		if (node_is_connected(n))
			leader_record_status(sim.leader, n->id, &status);
	}
}

static unsigned release_of(const Pb__Task *t)
{
	const Pb__Revision *r = store_revision(sim.store, t->revision_id);
	const char *tag = r != NULL ? strchr(r->task->container->image, ':') : NULL;

	return tag != NULL ? (unsigned)strtoul(tag + 1, NULL, 10) : 0;
}

/* TASK_ACCEPTED stands for a task that is ready, but has not been told to run. */
static void apply_task(struct node *n, const Pb__Task *assigned)
{
	struct task *t = n->tasks;

	while (t < n->tasks + n->n_tasks && t->id != assigned->id)
		t++;
	if (t == n->tasks + n->n_tasks) {
		REQUIRE(++n->n_tasks < TASKS_MAX);
		*t = (struct task){assigned->id, (int)assigned->service_id - 1,
				   PB__TASK_STATE__TASK_ACCEPTED, .release = release_of(assigned)};
	}
	t->must_stop |= assigned->desired > PB__TASK_STATE__TASK_RUNNING;
	if (t->state == PB__TASK_STATE__TASK_ACCEPTED &&
	    assigned->desired == PB__TASK_STATE__TASK_RUNNING)
		t->state = PB__TASK_STATE__TASK_READY;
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

static void receive_assignments(struct node *n)
{
	sw_automsg Pb__Assignments *m = assigner_next_message(sim.assigner, n->id);

	if (m == NULL)
		return;
	for (int volume = 0; volume < N_VOLUMES; volume++)
		apply_duties(n, m, volume);
	for (size_t i = 0; i < m->n_tasks; i++)
		apply_task(n, m->tasks[i]->task);
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
		t->must_stop |= store_task(sim.store, t->id) == NULL;
}

void node_run(struct node *n)
{
	n->was_given_up |= store_node(sim.store, n->id)->state == PB__NODE_STATE__NODE_DOWN;
	if (n->down_ticks == 0)
		run_tasks(n);
	if (node_is_connected(n) && !assigner_is_attached(sim.assigner, n->id))
		assigner_attach(sim.assigner, n->id, 0);
	if (!node_is_connected(n) && assigner_is_attached(sim.assigner, n->id))
		assigner_detach(sim.assigner, n->id);
	if (node_is_connected(n)) {
		leader_record_heartbeat(sim.leader, n->id, sim.mono_ms);
		leader_record_network_applied_index(sim.leader, n->id, sim.index);
		if (below(3) != 0)
			receive_assignments(n);
	}
	for (int volume = 0; has_agent(n) && volume < N_VOLUMES; volume++)
		do_duty(n, volume);
	n->down_ticks -= n->down_ticks > 0;
	n->cut_ticks -= n->cut_ticks > 0;
	n->agent_ticks -= n->agent_ticks > 0;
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

void node_reboot(struct node *n, int ticks)
{
	node_restart_agent(n, 1);
	n->down_ticks = ticks;
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
		if (t->state == PB__TASK_STATE__TASK_RUNNING)
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
}
