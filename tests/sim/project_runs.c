/*
 * A model of a project's backup on the nodes: the parts of the run, and the sources that freeze for
 * them. Each message takes a random time. The real stages.c says when a part may go on.
 */
#include "tests/sim/project_sim.h"

enum { COPIED = 2, CAUGHT_UP, FROZEN, UPDATED };
enum { SILENCE_MS = 7000, PATIENCE_MS = 15000 }; /* until a stream fails, and until a part does */

struct part {
	unsigned said, answered; /* the last stage that its source has said, and has been told */
	bool is_alone;           /* it has left the instant */
	bool is_captured, is_joint, has_failed;
	struct data captured;
	uint64_t heard_ms;
};

static struct {
	uint64_t id; /* 0 unless a run is under way */
	struct part parts[N_VOLUMES];
	stage_record stages[N_VOLUMES];
} run;

static struct share *on_runner(int volume)
{
	return &w.nodes[MANAGER_ID - 1].shares[volume];
}

static struct node *source_of(int volume)
{
	return &w.nodes[on_runner(volume)->group->primary_id - 1];
}

static bool is_in_run(int volume)
{
	const Pb__VolumeGroup *g = on_runner(volume)->group;

	return g != NULL && group_is_in_run(g, run.id);
}

/* ---- the sources ---- */

static void leave_instant(int volume)
{
	run.parts[volume].is_alone = true;
	run.parts[volume].is_captured = run.parts[volume].is_joint = false;
	stages_reach(&run.stages[volume], FROZEN + 1);
}

/* The freezing process thaws when the agent's pipe closes. */
void runs_lose_source(struct node *n)
{
	n->frozen_since_ms = 0;
	for (int v = 0; run.id != 0 && v < N_VOLUMES; v++)
		if (is_in_run(v) && source_of(v) == n &&
		    !stages_are_past(&run.stages[v], 1, UPDATED + 1))
			leave_instant(v);
}

/* The sources don't hear of this. They find out by themselves that no answer comes. */
void runs_interrupt(void)
{
	run.id = 0;
}

static bool may_freeze(const struct node *n)
{
	bool has_part = false;

	for (int v = 0; v < N_VOLUMES; v++) {
		if (!is_in_run(v) || source_of(v) != n)
			continue;
		if (run.parts[v].is_alone || run.parts[v].is_captured ||
		    run.parts[v].answered != CAUGHT_UP)
			return false;
		has_part = true;
	}
	return has_part;
}

static void freeze(struct node *n)
{
	n->frozen_since_ms = sim.mono_ms;
	for (int v = 0; v < N_VOLUMES; v++)
		if (is_in_run(v) && source_of(v) == n) {
			run.parts[v].captured = n->shares[v].data;
			run.parts[v].is_captured = true;
		}
}

static void thaw_if_due(struct node *n)
{
	uint64_t frozen_ms = sim.mono_ms - n->frozen_since_ms;
	bool has_answer = false;

	REQUIRE(frozen_ms <= MAX_PAUSE_MS); /* invariant 2 */
	for (int v = 0; run.id != 0 && v < N_VOLUMES; v++)
		has_answer |= is_in_run(v) && source_of(v) == n && run.parts[v].answered == FROZEN;
	if (!has_answer && stages_patience_ms(MAX_PAUSE_MS - frozen_ms, MAX_PAUSE_MS) > 0)
		return;
	n->frozen_since_ms = 0;
	for (int v = 0; run.id != 0 && v < N_VOLUMES; v++)
		if (is_in_run(v) && source_of(v) == n)
			run.parts[v].is_joint = has_answer && run.parts[v].is_captured;
}

/* ---- the parts ---- */

static void finish_update(int volume, struct data data)
{
	struct share *s = on_runner(volume);
	const Pb__GroupMember *m = s->group->members[0];

	s->mirror = (struct side){{true, m->lineage, m->epoch, sim.now_ms}, data};
	stages_reach(&run.stages[volume], UPDATED + 1);
}

/* A node's parts freeze together, so one that leaves releases the others (joint_pause_give_up). */
static bool has_lost_companion(int volume)
{
	for (int v = 0; v < N_VOLUMES; v++)
		if (is_in_run(v) && source_of(v) == source_of(volume) && run.parts[v].is_alone)
			return true;
	return false;
}

/* Passes one message between the part and its source. */
static void exchange(int volume)
{
	struct part *p = &run.parts[volume];
	struct node *source = source_of(volume);
	enum stage_verdict verdict = stages_judge(run.stages, N_VOLUMES, p->said ?: COPIED);
	bool waits_in_vain =
		!p->is_captured && p->answered == CAUGHT_UP && has_lost_companion(volume);

	if (p->is_alone && source->frozen_since_ms == 0) {
		finish_update(volume, source->shares[volume].data);
	} else if (p->is_captured && source->frozen_since_ms == 0) {
		finish_update(volume, p->captured);
	} else if (p->is_captured && p->said < FROZEN) {
		stages_reach(&run.stages[volume], p->said = FROZEN);
	} else if (p->said == p->answered && p->said < CAUGHT_UP) {
		stages_reach(&run.stages[volume], p->said = p->said == 0 ? COPIED : CAUGHT_UP);
	} else if (verdict == STAGE_COMPLETE && !waits_in_vain) {
		p->answered = p->said;
	} else if (!p->is_captured && stages_judge(run.stages, N_VOLUMES, FROZEN) == STAGE_BROKEN) {
		leave_instant(volume);
	}
}

static void advance_part(int volume)
{
	struct part *p = &run.parts[volume];
	const struct node *source = source_of(volume);

	if (stages_are_past(&run.stages[volume], 1, UPDATED + 1))
		return;
	if (node_is_connected(source) && node_is_connected(&w.nodes[MANAGER_ID - 1])) {
		p->heard_ms = sim.mono_ms;
		if (below(2) == 0)
			exchange(volume);
	} else if (sim.mono_ms - p->heard_ms > PATIENCE_MS) {
		p->has_failed = true;
		stages_reach(&run.stages[volume], UPDATED + 1);
	} else if (sim.mono_ms - p->heard_ms > SILENCE_MS) {
		leave_instant(volume);
	}
}

/* Invariant 1: no volume was written to again before the last of the snapshot's writes. */
static void check_instant(const struct snapshot *s)
{
	unsigned last = 0;

	for (int v = 0; v < N_VOLUMES; v++)
		if (s->has[v] && s->data[v].write > last)
			last = s->data[v].write;
	for (int v = 0; v < N_VOLUMES; v++) {
		unsigned next = w.overwritten_by[s->data[v].write];

		REQUIRE(!s->has[v] || next == 0 || next > last);
	}
}

static void save_snapshot(void)
{
	static Pb__PartFailure failures[N_VOLUMES], *listed[N_VOLUMES];
	static Pb__ProjectRun news;
	struct snapshot s = {.exists = true};

	news = (Pb__ProjectRun)PB__PROJECT_RUN__INIT;
	news.failures = listed;
	for (int v = 0; v < N_VOLUMES; v++) {
		s.has[v] = is_in_run(v) && !run.parts[v].has_failed;
		s.data[v] = on_runner(v)->mirror.data;
		s.is_apart |= s.has[v] && !run.parts[v].is_joint;
		if (s.has[v] || !is_in_run(v))
			continue;
		failures[v] = (Pb__PartFailure)PB__PART_FAILURE__INIT;
		failures[v].group_id = on_runner(v)->group->id;
		failures[v].error = "no connection";
		listed[news.n_failures++] = &failures[v];
	}
	if (!s.is_apart)
		check_instant(&s);
	news.why_apart = s.is_apart ? "no answer" : "";
	w.snapshot = s;
	for (int v = 0; v < N_VOLUMES; v++) {
		Pb__GroupBackup *outcome = &on_runner(v)->outcome;

		outcome->run = run.id;
		outcome->instant_ms = sim.now_ms;
		outcome->snapshot = "00000000";
		outcome->joint = &news;
	}
	run.id = 0;
}

static bool is_ready_for(const struct share *s, uint64_t run_id)
{
	return s->has_target && s->report.is_settled && s->outcome.run != run_id &&
	       group_source_for(s->group, MANAGER_ID) != 0;
}

static void begin_run_if_all_have_come(void)
{
	const Pb__GroupBackup *order = NULL;
	size_t n_ready = 0;

	for (int v = 0; v < N_VOLUMES; v++) {
		const struct share *s = on_runner(v);

		if (s->group == NULL || !group_backup(s->group)->is_running)
			continue;
		order = order ?: s->group->backup;
		n_ready += group_is_in_run(s->group, order->run) && is_ready_for(s, order->run);
	}
	if (order == NULL || n_ready < order->joint->n_group_ids)
		return;
	run.id = order->run;
	for (int v = 0; v < N_VOLUMES; v++) {
		run.parts[v] = (struct part){.heard_ms = sim.mono_ms};
		run.stages[v] = 0;
		stages_reach(&run.stages[v], is_in_run(v) ? 1 : STAGE_LAST);
	}
}

void runs_advance(void)
{
	for (struct node *n = w.nodes; n < w.nodes + N_NODES; n++) {
		if (n->frozen_since_ms != 0)
			thaw_if_due(n);
		else if (run.id != 0 && node_is_connected(n) && may_freeze(n) && below(2) == 0)
			freeze(n);
	}
	if (run.id == 0) {
		begin_run_if_all_have_come();
		return;
	}
	for (int v = 0; v < N_VOLUMES; v++)
		if (is_in_run(v))
			advance_part(v);
	if (stages_are_past(run.stages, N_VOLUMES, UPDATED + 1) && below(3) == 0)
		save_snapshot();
}
