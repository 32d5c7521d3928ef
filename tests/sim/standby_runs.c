/*
 * A model of the runs that update a project's standbys. The real ballot.c says when an update counts.
 * The sources are read at one moment, because project_sim.c has checked how they freeze for that.
 */
#include "agent/volume/standby/ballot.h"
#include "proto/standby/project_standby.h"
#include "tests/sim/project_sim.h"

enum part_state { ABSENT, RECEIVING, DECIDING, WAITING };

struct part {
	enum part_state state;
	uint64_t transition, source_id;
	struct data captured;
};

static struct {
	struct node *node; /* NULL unless a run is under way */
	uint64_t id;
	int64_t instant_ms;
	struct ballot ballot;
	struct part parts[N_VOLUMES];
} run;

void runs_interrupt(void)
{
}

void runs_lose_source(struct node *n)
{
	if (run.node == n)
		run.node = NULL;
}

static bool takes_part(const struct node *n, int volume)
{
	const Pb__VolumeGroup *g = n->shares[volume].group;

	return g != NULL && group_has_project_standby_on(g, n->id) && group_target_id(g) != n->id;
}

static bool can_come(const struct node *n, int volume)
{
	const struct share *s = &n->shares[volume];
	uint64_t source_id = group_source_for(s->group, n->id);
	const struct node *source = &w.nodes[(source_id ?: 1) - 1];
	const struct share *there = &source->shares[volume];

	return s->report.is_settled && source_id != 0 && node_is_connected(source) &&
	       there->report.is_settled && there->group->transition == s->group->transition;
}

static void begin_run_if_all_can_come(struct node *n)
{
	size_t n_parts = 0;

	for (int v = 0; v < N_VOLUMES; v++) {
		if (takes_part(n, v) && !can_come(n, v))
			return;
		n_parts += takes_part(n, v);
	}
	if (n_parts == 0 || !node_is_connected(n))
		return;
	REQUIRE(++run.id < RUNS_MAX);
	run.node = n;
	run.instant_ms = sim.now_ms;
	run.ballot = (struct ballot){n_parts};
	for (int v = 0; v < N_VOLUMES; v++) {
		struct share *s = &n->shares[v];

		run.parts[v] = (struct part){ABSENT};
		if (!takes_part(n, v))
			continue;
		run.parts[v] = (struct part){RECEIVING, s->group->transition, s->group->primary_id,
					     w.nodes[s->group->primary_id - 1].shares[v].data};
		s->has_job = true;
	}
}

static void end_job(int volume)
{
	run.parts[volume].state = ABSENT;
	run.node->shares[volume].has_job = false;
	node_finish_commit(run.node, volume);
}

static void prepare(int volume)
{
	struct share *s = &run.node->shares[volume];
	struct part *p = &run.parts[volume];
	const Pb__GroupMember *m = s->group->members[0];

	s->prepared = (struct side){
		{true, m->lineage, m->epoch, run.instant_ms}, p->captured, p->transition, run.id};
	p->state = ballot_prepare(&run.ballot) ? DECIDING : WAITING;
}

/* Each step is one write to the disk, so that a crash can come between any two. */
static void advance_part(int volume)
{
	const struct share *s = &run.node->shares[volume];
	struct part *p = &run.parts[volume];
	bool is_canceled = s->group == NULL || s->group->transition != p->transition;

	/* A job may be canceled at any time, as when its group gets a backup's mirror. */
	is_canceled |= below(30) == 0;
	if (p->state == DECIDING) {
		run.node->has_decided[run.id] = true;
		ballot_end(&run.ballot);
		p->state = WAITING;
	} else if (p->state == WAITING) {
		if (is_canceled)
			ballot_call_off(&run.ballot);
		if (run.ballot.has_ended)
			end_job(volume);
	} else if (is_canceled || !node_is_connected(&w.nodes[p->source_id - 1])) {
		ballot_call_off(&run.ballot);
		end_job(volume);
	} else {
		prepare(volume);
	}
}

void runs_advance(void)
{
	bool has_job = false;

	if (run.node == NULL) {
		begin_run_if_all_can_come(&w.nodes[below(N_NODES)]);
		return;
	}
	for (int v = 0; v < N_VOLUMES; v++) {
		if (run.parts[v].state != ABSENT && below(2) == 0)
			advance_part(v);
		has_job |= run.parts[v].state != ABSENT;
	}
	if (!has_job)
		run.node = NULL;
}
