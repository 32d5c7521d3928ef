#include "tests/sim/project_nodes.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/lib/assignments.h"

bool node_has_agent(const struct node *n)
{
	return n->down_ticks == 0 && n->agent_ticks == 0;
}

bool node_is_connected(const struct node *n)
{
	return node_has_agent(n) && n->cut_ticks == 0;
}

/* ---- the disk ---- */

struct kept *share_find_kept(struct share *s, const char *name)
{
	for (struct kept *k = s->kept; k < s->kept + KEPT_MAX; k++)
		if (sw_streq(k->name, name))
			return k;
	return NULL;
}

struct copy_facts share_describe(struct share *s, const Pb__GroupMember *m)
{
	bool has_kept = *m->kept_name != 0 && share_find_kept(s, m->kept_name) != NULL;

	return (struct copy_facts){s->has_data,    s->data.write != 0, s->stamp_lineage,
				   s->stamp_epoch, s->mirror.state,    s->restored.state,
				   has_kept};
}

void node_take_step(struct node *n, int service, int member, enum plan_step step)
{
	const Pb__VolumeGroup *g = n->shares[service].group;
	const Pb__GroupMember *m = g->members[member];
	struct share *s = &n->shares[service + member];

	if (step == PLAN_STAMP) {
		s->stamp_lineage = m->lineage;
		s->stamp_epoch = m->epoch;
		memset(s->sent, 0, sizeof s->sent);
	} else if (step == PLAN_KEEP || step == PLAN_CLEAR) {
		REQUIRE(step == PLAN_KEEP || s->data.write == 0); /* invariant 4 */
		for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
			t->has_lost_volume |=
				t->service == service && t->state == PB__TASK_STATE__TASK_RUNNING;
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
		struct kept *k = share_find_kept(s, m->kept_name);

		REQUIRE(!s->has_data && k != NULL && *k->name != 0);
		s->has_data = true;
		s->data = s->adopted = k->data;
		*k = (struct kept){0};
	} else if (step == PLAN_CREATE) {
		REQUIRE(!s->has_data);
		s->has_data = true;
		s->data = s->adopted = (struct data){0};
	} else if (step == PLAN_ADOPT_MIRROR) {
		REQUIRE(!s->has_data);
		s->has_data = true;
		s->data = s->adopted = s->mirror.data;
		s->mirror = (struct side){0};
	} else if (step == PLAN_RETIRE) {
		s->mirror = (struct side){{true, s->stamp_lineage, s->stamp_epoch,
					   group_find_mirror(g, n->id)->handed_over_ms},
					  s->data};
		s->has_data = false;
		s->data = (struct data){0};
	} else if (step == PLAN_DELETE_RESTORED) {
		s->restored = (struct side){0};
	} else {
		REQUIRE(step == PLAN_DELETE_MIRROR || step == PLAN_KEEP_MIRROR);
		s->mirror = (struct side){0};
	}
}

/* ---- tasks ---- */

static void run_tasks(struct node *n)
{
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++) {
		Pb__TaskStatus status = PB__TASK_STATUS__INIT;

		if (t->state == PB__TASK_STATE__TASK_RUNNING)
			duties_let_task_write(n, t);
		if (node_has_agent(n) && t->must_stop && below(3) == 0)
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
		else if (node_has_agent(n) && !t->must_stop &&
			 t->state == PB__TASK_STATE__TASK_READY && duties_admit_task(n, t))
			t->state = PB__TASK_STATE__TASK_RUNNING;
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
		if (assigned->state > PB__TASK_STATE__TASK_RUNNING)
			return;
		REQUIRE(++n->n_tasks < TASKS_MAX);
		*t = (struct task){assigned->id, (int)assigned->service_id - 1,
				   PB__TASK_STATE__TASK_ACCEPTED, .release = release_of(assigned)};
		if (assigned->state >= PB__TASK_STATE__TASK_STARTING)
			t->state = PB__TASK_STATE__TASK_SHUTDOWN; /* see task_end_if_forgotten */
	}
	t->must_stop |= assigned->desired > PB__TASK_STATE__TASK_RUNNING;
	if (t->state == PB__TASK_STATE__TASK_ACCEPTED &&
	    assigned->desired == PB__TASK_STATE__TASK_RUNNING)
		t->state = PB__TASK_STATE__TASK_READY;
}

/* ---- the session ---- */

static void receive_assignments(struct node *n)
{
	sw_automsg Pb__Assignments *m = assigner_next_message(sim.assigner, n->id);

	if (m == NULL)
		return;
	duties_apply(n, m);
	for (size_t i = 0; i < m->n_tasks; i++)
		apply_task(n, m->tasks[i]->task);
	for (size_t i = n->n_tasks; i-- > 0;)
		if (store_task(sim.store, n->tasks[i].id) == NULL) {
			n->tasks[i].must_stop = true;
			if (n->tasks[i].state != PB__TASK_STATE__TASK_RUNNING)
				n->tasks[i] = n->tasks[--n->n_tasks];
		}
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
	duties_send_description(n);
	if (node_is_connected(n)) {
		leader_record_heartbeat(sim.leader, n->id, sim.mono_ms);
		leader_record_network_applied_index(sim.leader, n->id, sim.index);
		if (below(3) != 0)
			receive_assignments(n);
	}
	duties_run(n);
	n->down_ticks -= n->down_ticks > 0;
	n->cut_ticks -= n->cut_ticks > 0;
	n->agent_ticks -= n->agent_ticks > 0;
}

void node_reboot(struct node *n, int ticks)
{
	node_restart_agent(n, 1);
	n->down_ticks = ticks;
	for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
		if (t->state == PB__TASK_STATE__TASK_RUNNING)
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
}
