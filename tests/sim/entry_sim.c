/*
 * Simulates the entry hook: the leader's real decisions over one store, and a provider that fails,
 * hangs, or acts after it has reported a failure. Nodes are cut off with their hooks still running,
 * leaders change, and steps are lost. Fixed scenes come first, and then the faults of a seed.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/leader/entry.h"
#include "proto/msg.h"
#include "proto/route/entry.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"
#include "tests/sim/volume_managers.h"

#include <inttypes.h>
#include <stdio.h>

enum { HOOK_ID = 1, FIRST_JOB_ID = 100, RUNS_MAX = 4000, N_ROUNDS = 12, STOP_GRACE_S = 10 };

#define HEALTHY                                                                                    \
	"state: NODE_READY spec { availability: ACTIVE -labels } description { serves_http: true " \
	"-shutting_down -troubles http_reach { reached: 1 -misses } }"
#define FAULT(name) "description { troubles { detail: x fault: " #name " } }"
#define MISSES(cause) \
	"description { http_reach { -reached misses { route: 1 cause: \"" cause "\" } } }"

enum reaction { STAYS, MOVES_AT_ONCE, MOVES_LATER };

/* What may befall the entry node. */
static const struct mishap {
	const char *edit;
	enum reaction reaction;
} mishaps[] = {
	{"state: NODE_DOWN", MOVES_AT_ONCE},
	{"spec { availability: DRAIN }", MOVES_AT_ONCE},
	{"spec { labels { key: \"swarm.entry\" value: off } }", MOVES_AT_ONCE},
	{"description { shutting_down: true }", MOVES_AT_ONCE},
	{"spec { availability: PAUSE }", MOVES_LATER},
	{FAULT(FAULT_DISK_FAILED), MOVES_LATER},
	{FAULT(FAULT_NO_HTTP), MOVES_LATER},
	{FAULT(FAULT_NO_NETWORK), MOVES_LATER},
	{MISSES("no answer"), MOVES_LATER},
	{MISSES("refused"), STAYS},
	{FAULT(FAULT_DISK_FULL), STAYS},
	{"description { http_reach { -reached } }", STAYS}, /* its agent has restarted */
};

struct run {
	uint64_t node_id;
	int seconds_to_call;   /* the container lives while this is above 0 */
	int seconds_to_effect; /* of a request that the provider has put off */
	int grace_s;           /* counts down once the node knows that the run is canceled */
	bool has_succeeded, is_reported;
};

static struct world {
	struct entry entry;
	struct run runs[RUNS_MAX];
	size_t n_runs, first_open_run;
	uint64_t provider_target;
	uint64_t broken_node; /* on which the hook always fails */
	bool is_stormy;
} w;

static const Pb__EntryState *state(void)
{
	return entry_state(store_cluster(sim.store));
}

static void edit(Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	msg_text_edit(store_tx_edit(tx, kind, id), text);
	REQUIRE(managers_commit(tx) == 0);
}

static void edit_all_nodes(const char *text)
{
	for (uint64_t id = 1; id <= N_NODES; id++)
		edit(PB__KIND__KIND_NODE, id, text);
}

/* ---- the leader ---- */

static bool is_in_service(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY &&
	       !n->description->shutting_down && n->spec->n_labels == 0 &&
	       n->spec->availability != PB__AVAILABILITY__DRAIN;
}

static int add_job(void *arg, struct store_tx *tx, uint64_t node_id, const char *const *words,
		   uint64_t *ret_id, struct sw_error *err)
{
	sw_autofree char *spec = sw_asprintf("spec { name: run%zu }", w.n_runs);
	const Pb__Node *n = store_node(sim.store, node_id);
	Pb__Task *t = msg_new(&pb__task__descriptor);

	(void)arg, (void)err;
	REQUIRE(is_in_service(n) && sw_streq(words[0], n->description->hostname));
	REQUIRE(!store_cluster(sim.store)->entry->paused && state()->job_id == 0);
	if (node_id != state()->confirmed_node &&
	    is_in_service(store_node(sim.store, state()->confirmed_node)))
		REQUIRE(sim.now_ms - state()->confirmed_ms >= ENTRY_HOLD_MS);
	*ret_id = t->id = t->service_id = FIRST_JOB_ID + w.n_runs;
	t->node_id = node_id;
	managers_create(tx, PB__KIND__KIND_SERVICE, *ret_id, spec);
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	return 0;
}

static void elect(void)
{
	sim.mono_ms = 1 + (uint64_t)below(1000000);
	entry_begin_term(&w.entry, &(struct entry_env){&sim.rand, add_job}, sim.mono_ms);
}

static bool happens(int one_in)
{
	return w.is_stormy && below(one_in) == 0;
}

static void step_leader(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	entry_step(&w.entry, tx, sim.mono_ms);
	if (happens(5))
		store_tx_free(tx);
	else
		REQUIRE(managers_commit(tx) == 0);
	if (state()->job_id != FIRST_JOB_ID + w.n_runs)
		return;
	REQUIRE(w.n_runs < RUNS_MAX);
	w.runs[w.n_runs++] = (struct run){.node_id = state()->wanted_node,
					  .seconds_to_call = 1 + (happens(3) ? below(300) : 0),
					  .grace_s = STOP_GRACE_S};
}

/* ---- the nodes and the provider ---- */

static void call_provider(struct run *r)
{
	r->has_succeeded = r->node_id != w.broken_node && !happens(2);
	if (r->has_succeeded)
		w.provider_target = r->node_id;
	else if (happens(2))
		r->seconds_to_effect = 1 + below(ENTRY_DEADLINE_MS / 1000 - STOP_GRACE_S);
}

static void step_run(struct run *r, uint64_t id)
{
	const Pb__Service *job = store_service(sim.store, id);
	bool is_cut_off = store_node(sim.store, r->node_id)->state != PB__NODE_STATE__NODE_READY;

	if (r->seconds_to_effect > 0 && --r->seconds_to_effect == 0)
		w.provider_target = r->node_id;
	if (r->seconds_to_call > 0 && --r->seconds_to_call == 0)
		call_provider(r);
	if ((job == NULL || job->removing) && !is_cut_off && --r->grace_s == 0)
		r->seconds_to_call = 0;
	if (job == NULL)
		return;
	/* Jobs that have ended are deleted at once here, unless the leader has yet to see them. */
	if (job->removing ? is_cut_off || r->seconds_to_call == 0 : id != state()->job_id) {
		struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

		store_tx_remove(tx, PB__KIND__KIND_TASK, id);
		store_tx_remove(tx, PB__KIND__KIND_SERVICE, id);
		REQUIRE(managers_commit(tx) == 0);
	} else if (r->seconds_to_call == 0 && !is_cut_off && !r->is_reported) {
		edit(PB__KIND__KIND_TASK, id,
		     r->has_succeeded ? "state: TASK_COMPLETE" : "state: TASK_FAILED");
		r->is_reported = true;
	}
}

static void pass(int seconds)
{
	while (seconds-- > 0) {
		sim.now_ms += 1000;
		sim.mono_ms += 1000;
		step_leader();
		for (size_t i = w.first_open_run; i < w.n_runs; i++)
			step_run(&w.runs[i], FIRST_JOB_ID + i);
	}
}

static void heal_and_check(void)
{
	w.is_stormy = false;
	w.broken_node = 0;
	edit_all_nodes(HEALTHY);
	pass(200);
	REQUIRE(w.provider_target == state()->confirmed_node && w.provider_target != 0);
	REQUIRE(*state()->error == 0 && state()->n_strays == 0 && !state()->lacks_candidate);
	w.first_open_run = w.n_runs;
	elect();
	pass(70);
	REQUIRE(w.n_runs == w.first_open_run); /* it has come to rest */
}

/* ---- the scenes ---- */

static void play_mishap(const struct mishap *m)
{
	uint64_t holder = w.provider_target;
	size_t n_runs;

	edit(PB__KIND__KIND_NODE, holder, m->edit);
	pass(2);
	REQUIRE((w.provider_target != holder) == (m->reaction == MOVES_AT_ONCE));
	pass(20);
	REQUIRE((w.provider_target != holder) == (m->reaction != STAYS));
	/* Nothing runs if all nodes are alike, nor when they return. */
	n_runs = w.n_runs;
	edit_all_nodes(m->edit);
	pass(90);
	REQUIRE(state()->lacks_candidate == (m->reaction == MOVES_AT_ONCE));
	heal_and_check();
	REQUIRE(w.n_runs == n_runs);
}

static void play_poor_candidates(void)
{
	uint64_t holder = w.provider_target, sick = holder % N_NODES + 1;

	w.broken_node = sick % N_NODES + 1;
	edit(PB__KIND__KIND_NODE, sick, FAULT(FAULT_DISK_FAILED));
	edit(PB__KIND__KIND_NODE, holder, "state: NODE_DOWN");
	pass(6);
	REQUIRE(w.provider_target == w.broken_node % N_NODES + 1);
	heal_and_check();
}

static void play_restore(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	entry_pause_after_restore(tx);
	REQUIRE(managers_commit(tx) == 0);
	edit(PB__KIND__KIND_NODE, w.provider_target, "state: NODE_DOWN");
	w.provider_target = 0; /* a node of the original cluster */
	pass(90);
	REQUIRE(w.provider_target == 0);
	edit(PB__KIND__KIND_CLUSTER, 1, "entry { -paused }");
	heal_and_check();
}

static void play_storm(void)
{
	w.is_stormy = true;
	for (int i = below(12); i >= 0; i--) {
		uint64_t victim = state()->wanted_node ?: state()->confirmed_node;

		edit(PB__KIND__KIND_NODE, victim,
		     mishaps[happens(2) ? 0 : below(SW_COUNT(mishaps))].edit);
		pass(below(10));
		edit(PB__KIND__KIND_NODE, 1 + (uint64_t)below(N_NODES), HEALTHY);
		if (happens(3))
			elect();
		pass(below(happens(4) ? 300 : 5));
	}
	heal_and_check();
}

static bool run(void *arg, uint64_t seed)
{
	struct store_tx *tx;

	(void)arg;
	managers_init(seed);
	tx = store_tx_new(sim.store, sim.now_ms);
	managers_create_cluster(tx);
	managers_create(tx, PB__KIND__KIND_SERVICE, HOOK_ID,
			"spec { name: move task { container { } } }");
	managers_create(tx, PB__KIND__KIND_HTTP_SITE, 2, "rules { host: a }");
	REQUIRE(managers_commit(tx) == 0);
	edit(PB__KIND__KIND_CLUSTER, 1, "entry { hook: move }");
	elect();
	heal_and_check();
	for (size_t i = 0; i < SW_COUNT(mishaps); i++)
		play_mishap(&mishaps[i]);
	play_restore();
	for (int i = 0; i < N_ROUNDS; i++)
		play_storm();
	play_poor_candidates();
	printf("seed %" PRIu64 ": ok, %zu runs\n", seed, w.n_runs);
	return true;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
