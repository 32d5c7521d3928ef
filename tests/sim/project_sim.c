/*
 * Backs a project up and restores it, and lets each possible fault strike at each step of both. The
 * store, the leader, the assigner, the nodes' plans and the stages are real. The invariants are in
 * docs/protocols/project-backups.md.
 *
 * A seed is one run without faults. Before each of its ticks, a copy of the process takes each fault.
 */
#include "tests/sim/project_sim.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/project_backup.h"
#include "manager/volumes/project_restore.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PATIENCE_TICKS = 2000, LONG_TICKS = 300, FOREVER = 1 << 30 };
enum fault { FAULT_AGENT, FAULT_REBOOT, FAULT_CUT, FAULT_DEATH, N_NODE_FAULTS };

struct world w;
const char *const volume_names[N_VOLUMES] = {"shop_rows", "shop_files", "shop_jobs"};
static unsigned n_cases, n_tried;
static uint64_t one_in = 1; /* with `--one-in N`, only every Nth fault is tried */

static const Pb__VolumeGroup *group_of(int volume)
{
	const Pb__VolumeCopy *c =
		store_next_volume_copy(sim.store, volume_names[volume], &(struct store_iter){0});

	return c != NULL ? store_volume_group(sim.store, c->group_id) : NULL;
}

/* ---- the project ---- */

static void create_service(struct store_tx *tx, int service, const char *name, const char *more)
{
	sw_autofree char *mount =
		service < N_VOLUMES
			? sw_asprintf(
				  "mounts { type: MOUNT_VOLUME source: \"%s\" target: \"/data\" }",
				  volume_names[service])
			: sw_strdup("");
	sw_autofree char *task =
		sw_asprintf("task { container { image: \"app\" %s } placement { constraints: "
			    "\"node.hostname == n%d\" } }",
			    mount, 1 + below(N_NODES));
	sw_autofree char *revision = sw_asprintf("service_id: %d %s", service + 1, task);
	sw_autofree char *row =
		sw_asprintf("stack_id: %d revision_id: %d spec { name: \"%s\" replicas: 1 %s %s }",
			    service != NEIGHBOR, service + 1, name, task, more);

	managers_create(tx, PB__KIND__KIND_REVISION, (uint64_t)service + 1, revision);
	managers_create(tx, PB__KIND__KIND_SERVICE, (uint64_t)service + 1, row);
}

static void create_cluster(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	managers_create_cluster(tx);
	for (unsigned id = 1; id <= N_NODES; id++) {
		w.nodes[id - 1].id = id;
		node_restart_agent(&w.nodes[id - 1], 0);
	}
	managers_create(tx, PB__KIND__KIND_STACK, 1, "name: \"shop\"");
	create_service(tx, DB, "shop_db", "");
	create_service(tx, WEB, "shop_web", "depends_on { service: \"shop_db\" }");
	create_service(tx, QUEUE, "shop_queue", "");
	create_service(tx, WORKER, "shop_worker", "depends_on { service: \"shop_web\" }");
	create_service(tx, NEIGHBOR, "blog", "");
	REQUIRE(managers_commit(tx) == 0);
}

/* ---- checks ---- */

static bool is_restored(int volume)
{
	return group_of(volume) != NULL &&
	       group_of(volume)->members[0]->origin == PB__ORIGIN__ORIGIN_RESTORE;
}

/* Invariant 6. */
static void check_staged_before_stop(void)
{
	static uint64_t checked_id;
	const Pb__VolumeGroup *g = group_of(DB);

	if (g == NULL || group_operation(g)->stopped_ms == 0 || g->operation->id == checked_id)
		return;
	checked_id = g->operation->id;
	for (int v = 0; v < N_VOLUMES; v++) {
		const struct node *target = &w.nodes[group_of(v)->operation->target_id - 1];

		REQUIRE(target->shares[v].restored.state.instant_ms != 0);
	}
}

static void check_after_pass(void)
{
	bool has_old = false, has_restored = false;

	w.has_switched = is_restored(DB);
	for (int v = 0; v < N_VOLUMES; v++)
		REQUIRE(is_restored(v) == w.has_switched); /* invariant 4 */
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++) {
			if (t->state != PB__TASK_STATE__TASK_RUNNING || n->was_given_up)
				continue;
			REQUIRE(t->service != NEIGHBOR || !t->must_stop);
			has_old |= t->service != NEIGHBOR && !t->is_restored;
			has_restored |= t->service != NEIGHBOR && t->is_restored;
		}
	REQUIRE(!(has_old && has_restored)); /* invariant 3 */
}

static void tick(void)
{
	sim.now_ms += TICK_MS;
	sim.mono_ms += TICK_MS;
	for (int i = 0, first = below(N_NODES); i < N_NODES; i++)
		node_run(&w.nodes[(first + i) % N_NODES]);
	runs_advance();
	struct store_tx *tx = leader_compute_pass(sim.leader, sim.now_ms, sim.mono_ms);

	REQUIRE(leader_last_rule_violation(sim.leader) == NULL);
	if (tx != NULL)
		leader_finish_pass(sim.leader, managers_commit(tx));
	for (struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		n->was_given_up |= store_node(sim.store, n->id)->state == PB__NODE_STATE__NODE_DOWN;
	check_staged_before_stop();
	check_after_pass();
}

static bool is_idle(void)
{
	for (int v = 0; v < N_VOLUMES; v++) {
		const Pb__VolumeGroup *g = group_of(v);

		if (g != NULL && (group_backup(g)->is_running || group_is_restoring(g)))
			return false;
	}
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		if (n->frozen_since_ms != 0)
			return false;
	return true;
}

static bool is_all_well(void)
{
	for (int service = 0; service < N_SERVICES; service++) {
		size_t n_running = 0;

		for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++) {
			if (!node_is_connected(n) ||
			    store_node(sim.store, n->id)->state != PB__NODE_STATE__NODE_READY)
				return false;
			for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
				n_running +=
					t->service == service && !t->must_stop &&
					t->state == PB__TASK_STATE__TASK_RUNNING &&
					(service == NEIGHBOR || t->is_restored == w.has_switched);
		}
		if (n_running != 1)
			return false;
	}
	return is_idle();
}

static void tick_until(bool (*is_done)(void))
{
	for (int i = 0; !is_done(); i++) {
		REQUIRE(i < PATIENCE_TICKS);
		tick();
	}
}

/* ---- the operator ---- */

static void back_up(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_automsg Pb__StackBackupRequest *r =
		msg_text_read(&pb__stack_backup_request__descriptor, "stack: \"shop\"");
	sw_automsg Pb__StackBackupReply *reply = msg_new(&pb__stack_backup_reply__descriptor);

	w.snapshot = (struct snapshot){0};
	REQUIRE(project_back_up(tx, r, reply, &(struct sw_error){0}) == 0 && reply->n_runs == 1);
	REQUIRE(managers_commit(tx) == 0);
}

static void request_restore(const char *options)
{
#define MEMBERS "members: \"shop_rows\" members: \"shop_files\" members: \"shop_jobs\" "
#define ZEROS   "00000000000000000000000000000000"
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_autofree char *text =
		sw_asprintf("%s stack: \"shop\" sources { " MEMBERS
			    "snapshot { target: \"offsite\" id: \"" ZEROS ZEROS "\" " MEMBERS "} }",
			    options);
	sw_automsg Pb__StackRestoreRequest *r =
		msg_text_read(&pb__stack_restore_request__descriptor, text);
	sw_automsg Pb__StackRestoreReply *reply = msg_new(&pb__stack_restore_reply__descriptor);

	REQUIRE(project_restore_request(tx, r, reply, &(struct sw_error){0}) == 0);
	REQUIRE(managers_commit(tx) == 0);
}

static void restore(void)
{
	request_restore("");
}

static bool has_whole_snapshot(void)
{
	return w.snapshot.exists && !w.snapshot.is_apart && w.snapshot.has[DB] &&
	       w.snapshot.has[WEB] && w.snapshot.has[QUEUE];
}

/* Whatever went wrong must be on record, and the command must work when it is run again. */
static void finish_backup(void)
{
	bool is_flagged = false;

	for (int v = 0; v < N_VOLUMES; v++) {
		const Pb__GroupBackup *b = group_backup(group_of(v));

		is_flagged |= *b->error != 0 || *b->joint->why_apart != 0;
	}
	REQUIRE(has_whole_snapshot() || is_flagged);
	back_up();
	tick_until(is_all_well);
	REQUIRE(has_whole_snapshot());
}

static void finish_restore(void)
{
	if (!w.has_switched) {
		REQUIRE(*group_of(DB)->operation->error != 0);
		restore();
		tick_until(is_all_well);
	}
	REQUIRE(w.has_switched);
	for (int v = 0; v < N_VOLUMES; v++) {
		const struct share *s = &w.nodes[group_of(v)->primary_id - 1].shares[v];

		REQUIRE(s->data.is_restored && s->has_kept);
	}
}

/* ---- a restore that brings its release ---- */

static bool is_held(void)
{
	return group_operation(group_of(DB))->stopped_ms != 0;
}

/* Were the data replaced sooner, the release that is being given up would start on it. */
static void restore_with_release(bool client_lives)
{
	request_restore("brings_release: true");
	tick_until(is_held);
	for (int i = 0; i < LONG_TICKS; i++) {
		tick();
		REQUIRE(!w.has_switched);
	}
	if (client_lives)
		request_restore("has_deployed_release: true");
	tick_until(is_all_well);
	REQUIRE(w.has_switched == client_lives);
}

static void try_restore_with_release(bool client_lives)
{
	int status = 0;

	fflush(stdout);
	pid_t pid = fork();

	if (pid == 0) {
		restore_with_release(client_lives);
		_exit(0);
	}
	REQUIRE(pid > 0 && waitpid(pid, &status, 0) == pid && status == 0);
}

/* ---- faults ---- */

/* The last case of each tick is the death of the leader. */
static void suffer(int number, void (*finish)(void))
{
	struct node *n = &w.nodes[number / N_NODE_FAULTS % N_NODES];
	enum fault fault = number % N_NODE_FAULTS;
	int ticks = below(2) == 0 ? 1 + below(10) : LONG_TICKS;

	if (number == N_NODES * N_NODE_FAULTS) {
		leader_end_term(sim.leader);
		leader_begin_term(sim.leader, sim.mono_ms);
	} else if (fault == FAULT_AGENT) {
		node_restart_agent(n, ticks);
	} else if (fault == FAULT_CUT) {
		n->cut_ticks = ticks;
	} else {
		node_reboot(n, fault == FAULT_REBOOT ? ticks : FOREVER);
	}
	if (n->down_ticks == FOREVER) {
		tick_until(is_idle);
		for (int i = 0; i < LONG_TICKS; i++)
			tick();
		n->down_ticks = 0;
	}
	tick_until(is_all_well);
	finish();
}

static void try_each_fault(const char *work, int step, void (*finish)(void))
{
	for (int number = 0; number <= N_NODES * N_NODE_FAULTS; number++, n_cases++) {
		int status = 0;

		if ((n_cases + sim.seed) % one_in != 0)
			continue;
		n_tried++;
		fflush(stdout);
		pid_t pid = fork();

		if (pid == 0) {
			sw_rand_init(&sim.rand, sim.seed << 20 | n_cases);
			suffer(number, finish);
			_exit(0);
		}
		REQUIRE(pid > 0 && waitpid(pid, &status, 0) == pid);
		if (status != 0)
			printf("at step %d of the %s, fault %d struck n%d\n", step, work,
			       number % N_NODE_FAULTS, number / N_NODE_FAULTS + 1);
		REQUIRE(status == 0);
	}
}

static int go_through(const char *work, void (*finish)(void))
{
	int step = 0;

	do {
		REQUIRE(step < PATIENCE_TICKS);
		try_each_fault(work, step++, finish);
		tick();
	} while (!is_all_well());
	return step;
}

static void ignore_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)arg, (void)c, (void)index;
}

static bool run(void *arg, uint64_t seed)
{
	(void)arg;
	w = (struct world){0};
	n_cases = n_tried = 0;
	managers_init(seed);
	managers_start(ignore_change);
	create_cluster();
	leader_begin_term(sim.leader, sim.mono_ms);
	tick_until(is_all_well);
	for (int i = 0; i < 5; i++)
		tick();
	back_up();
	int n_backup_steps = go_through("backup", finish_backup);

	REQUIRE(has_whole_snapshot());
	try_restore_with_release(/* client_lives */ true);
	try_restore_with_release(/* client_lives */ false);
	restore();
	int n_restore_steps = go_through("restore", finish_restore);

	REQUIRE(w.has_switched);
	finish_restore();
	printf("seed %" PRIu64 ": %d steps of a backup, %d of a restore, %u faults\n", seed,
	       n_backup_steps, n_restore_steps, n_tried);
	return true;
}

int main(int argc, char **argv)
{
	for (int i = 1; i + 1 < argc; i += 2)
		if (sw_streq(argv[i], "--one-in"))
			REQUIRE(sw_parse_u64(argv[i + 1], UINT32_MAX, &one_in) && one_in > 0);
	return sim_run_seeds(argc, argv, run, NULL);
}
