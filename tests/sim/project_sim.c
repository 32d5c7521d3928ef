/*
 * Backs a project up and restores it, and lets each possible fault strike at each step of both. The
 * store, the leader, the assigner, the nodes' plans and the stages are real. The invariants are in
 * docs/protocols/project-backups.md.
 *
 * A seed is one run without faults. Before each of its ticks, a copy of the process takes each fault.
 */
#include "tests/sim/project_world.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/backup/project_backup.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/restore/project_restore.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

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
	w.has_switched = is_restored(DB);
	for (int v = 0; v < N_VOLUMES; v++)
		REQUIRE(is_restored(v) == w.has_switched); /* invariant 4 */
	world_check_no_mix();
}

void tick(void)
{
	world_advance();
	check_staged_before_stop();
	check_after_pass();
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

static void take_release(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	REQUIRE(joint_restore_take_release(tx, "shop", group_of(DB)->operation->id,
					   &(struct sw_error){0}) == 0);
	REQUIRE(managers_commit(tx) == 0);
}

/* Were the data replaced sooner, the release that is being given up would start on it. */
static void restore_with_release(bool is_deployed)
{
	request_restore("brings_release: true");
	tick_until(is_held);
	for (int i = 0; i < LONG_TICKS; i++) {
		tick();
		REQUIRE(!w.has_switched);
	}
	if (is_deployed)
		take_release();
	tick_until(is_all_well);
	REQUIRE(w.has_switched == is_deployed);
}

static void try_restore_with_release(bool is_deployed)
{
	int status = 0;

	fflush(stdout);
	pid_t pid = fork();

	if (pid == 0) {
		restore_with_release(is_deployed);
		_exit(0);
	}
	REQUIRE(pid > 0 && waitpid(pid, &status, 0) == pid && status == 0);
}

/* ---- faults ---- */

static void suffer(int number)
{
	struct node *dead = strike(number);

	if (dead != NULL) {
		tick_until(is_idle);
		for (int i = 0; i < LONG_TICKS; i++)
			tick();
		dead->down_ticks = 0;
	}
	tick_until(is_all_well);
}

static void suffer_in_backup(int number)
{
	suffer(number);
	finish_backup();
}

static void suffer_in_restore(int number)
{
	suffer(number);
	finish_restore();
}

static bool run(void *arg, uint64_t seed)
{
	(void)arg;
	world_begin(seed, /* pins_services */ true);
	tick_until(is_all_well);
	for (int i = 0; i < 5; i++)
		tick();
	back_up();
	int n_backup_steps = go_through("backup", N_FAULTS, suffer_in_backup);

	REQUIRE(has_whole_snapshot());
	try_restore_with_release(/* is_deployed */ true);
	try_restore_with_release(/* is_deployed */ false);
	restore();
	int n_restore_steps = go_through("restore", N_FAULTS, suffer_in_restore);

	REQUIRE(w.has_switched);
	finish_restore();
	printf("seed %" PRIu64 ": %d steps of a backup, %d of a restore, %u faults\n", seed,
	       n_backup_steps, n_restore_steps, n_tried);
	return true;
}

int main(int argc, char **argv)
{
	world_read_options(argc, argv);
	return sim_run_seeds(argc, argv, run, NULL);
}
