/*
 * Undoes an entry of a project's history, and then that undo. Before each tick of both, a copy of the
 * process takes each fault of a node and of the leader. The client is gone for good once an undo has
 * begun. The store, the leader, the calls, the assigner and the nodes' plans are real. The invariants are in docs/protocols/undo.md.
 */
#include "tests/sim/undo_sim.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/awaited_releases.h"
#include "manager/volumes/restore/joint_restore.h"
#include "proto/data/held_data.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>

enum { SLOW_RELEASE = N_FAULTS, N_UNDO_FAULTS }; /* as when a target is slow to give it */
enum { RELEASE_WAIT_TICKS = 2 * 60 * 1000 / TICK_MS, DAY_MS = 24 * 3600 * 1000 };

static struct {
	uint64_t epochs[N_VOLUMES];
	unsigned writes[N_VOLUMES];
} old; /* the data at the last expect_switch */

static struct {
	bool is_under_way;
	struct before wanted;
	unsigned old_release;
	size_t n_old_entries;
	Pb__GroupOperation *deploying; /* whose release the leader has begun to deploy, or NULL */
	int stalled_ticks;
} undo;

int call(ctl_build_tx_fn *build, const void *request, void *reply, struct sw_error *err)
{
	struct control c = {
		.env = {.store = sim.store, .leader = sim.leader, .proposer = {.rand = &sim.rand}}};
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	int rc = build(&c, tx, request, reply, err);

	if (rc == 0)
		REQUIRE(managers_commit(tx) == 0);
	else
		store_tx_free(tx);
	return rc;
}

unsigned deployed_release(void)
{
	const char *image = store_service(sim.store, DB + 1)->spec->task->container->image;

	return (unsigned)strtoul(strchr(image, ':') + 1, NULL, 10);
}

static struct share *primary_share(int volume)
{
	return &w.nodes[group_of(volume)->primary_id - 1].shares[volume];
}

static size_t count_new_entries(void)
{
	return store_count(sim.store, PB__KIND__KIND_DATA_CHANGE) - undo.n_old_entries;
}

/* ---- the nodes' inventories ---- */

static void list_share(Pb__DataInventory *inventory, const struct share *s, const char *name)
{
	Pb__HeldData live = PB__HELD_DATA__INIT;

	for (const struct kept *k = s->kept; k < s->kept + KEPT_MAX; k++) {
		Pb__HeldData item = PB__HELD_DATA__INIT;

		if (*k->name == 0)
			continue;
		item.key = held_data_key(k->name);
		item.own_suffix = live.kept_suffix = (char *)k->name + strlen(name);
		item.replacing_lineage = k->replacing_lineage;
		item.replacing_epoch = k->replacing_epoch;
		msg_add(&inventory->items, &inventory->n_items, msg_clone(&item.base));
	}
	live.key = held_data_key(name);
	live.is_empty = s->data.write == 0;
	live.is_gone = !s->has_data;
	live.lineage = s->stamp_lineage;
	live.epoch = s->stamp_epoch;
	if (s->has_data || *live.kept_suffix != 0)
		msg_add(&inventory->items, &inventory->n_items, msg_clone(&live.base));
}

static void send_inventory(const struct node *n)
{
	const Pb__NodeDescription *stored = store_node(sim.store, n->id)->description;
	sw_automsg Pb__NodeDescription *d = msg_clone_of(Pb__NodeDescription, stored);

	msg_free((ProtobufCMessage *)d->data);
	d->data = msg_new(&pb__data_inventory__descriptor);
	d->data->is_complete = true;
	for (int v = 0; v < N_VOLUMES; v++)
		list_share(d->data, &n->shares[v], volume_names[v]);
	if (!msg_equal(&d->base, &stored->base))
		leader_record_description(sim.leader, n->id, d);
}

/* ---- the client ---- */

static void begin_undo(void)
{
	sw_autofree char *text = sw_asprintf("stack: \"shop\" number: %" PRIu64 " %s",
					     undo.wanted.number, undo.wanted.sources ?: "");
	sw_automsg Pb__StackUndoRequest *r =
		msg_text_read(&pb__stack_undo_request__descriptor, text);
	sw_automsg Pb__StackUndoReply *plan = msg_new(&pb__stack_undo_reply__descriptor);
	sw_automsg Pb__StackUndoReply *reply = msg_new(&pb__stack_undo_reply__descriptor);
	uint64_t index = sim.index;
	struct sw_error err;

	if (call(ctl_tx_for_stack_undo, r, plan, &err) != 0)
		sim_fail(err.msg, __func__);
	REQUIRE(sim.index == index); /* it has only described the undo */
	r->confirmed_key = plan->key;
	if (call(ctl_tx_for_stack_undo, r, reply, &err) != 0)
		sim_fail(err.msg, __func__);
	REQUIRE(reply->operation_id != 0);
	msg_free((ProtobufCMessage *)take_ptr(&undo.deploying));
	undo.stalled_ticks = 0;
}

/* ---- the leader's deploy (manager/control/backup/awaited_releases.c) ---- */

/* A slow attempt goes on however late it is, so it is the transaction that must be refused. */
static void deploy_release(void)
{
	sw_automsg Pb__GroupOperation *op = take_ptr(&undo.deploying);
	const Pb__StackRollbackRequest r = awaited_release_make_rollback(op);
	sw_automsg Pb__StackApplyReply *reply = msg_new(&pb__stack_apply_reply__descriptor);
	bool is_awaited = group_of(DB)->state != PB__GROUP_STATE__GROUP_STEADY;
	struct sw_error err;
	int rc = call(ctl_tx_for_stack_rollback, &r, reply, &err);

	if (rc != 0 && is_awaited)
		sim_fail(err.msg, __func__);
	REQUIRE((rc == 0) == is_awaited);
}

static void run_deployer(void)
{
	for (int v = 0; v < N_VOLUMES && undo.deploying == NULL; v++)
		if (joint_restore_needs_release(group_of(v)))
			undo.deploying = msg_clone_of(Pb__GroupOperation, group_of(v)->operation);
	if (undo.stalled_ticks > 0)
		undo.stalled_ticks--;
	else if (undo.deploying != NULL && below(4) == 0)
		deploy_release();
}

/* ---- checks ---- */

void expect_switch(void)
{
	w.has_switched = false;
	memset(w.has_started, 0, sizeof w.has_started);
	for (int v = 0; v < N_VOLUMES; v++) {
		old.epochs[v] = group_of(v)->members[0]->epoch;
		old.writes[v] = primary_share(v)->data.write;
	}
	for (struct node *n = w.nodes; n < w.nodes + N_NODES; n++) {
		n->was_given_up = false;
		for (struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
			t->is_restored = false;
		for (struct share *s = n->shares; s < n->shares + N_VOLUMES; s++) {
			s->data.is_restored = false;
			for (struct kept *k = s->kept; k < s->kept + KEPT_MAX; k++)
				k->data.is_restored = true;
		}
	}
}

unsigned find_kept_write(int volume)
{
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		for (int i = 0; i < KEPT_MAX; i++) {
			const struct kept *k = &n->shares[volume].kept[i];

			if (*k->name != 0 && !k->data.is_restored)
				return k->data.write;
		}
	return 0;
}

static void check_switch(void)
{
	if (old.epochs[DB] == 0)
		return;
	w.has_switched = group_of(DB)->members[0]->epoch != old.epochs[DB];
	for (int v = 0; v < N_VOLUMES; v++)
		REQUIRE((group_of(v)->members[0]->epoch != old.epochs[v]) == w.has_switched);
}

/* This holds even on a node that has been given up. */
static void check_releases(void)
{
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
			if (t->state == PB__TASK_STATE__TASK_RUNNING && t->service != NEIGHBOR)
				REQUIRE(t->release ==
					(t->is_restored ? undo.wanted.release : undo.old_release));
}

static void check_entries(void)
{
	bool has_changed = w.has_switched || deployed_release() != undo.old_release;

	REQUIRE(count_new_entries() == (has_changed ? 1 : 0));
}

void tick(void)
{
	for (const struct node *n = w.nodes; n < w.nodes + N_NODES; n++)
		if (node_is_connected(n) && below(3) == 0)
			send_inventory(n);
	world_advance();
	check_switch();
	if (!undo.is_under_way)
		return;
	run_deployer();
	world_check_no_mix();
	check_releases();
	check_entries();
}

void come_to_rest(void)
{
	enum { QUIET_TICKS = 40 };

	tick_until(is_all_well);
	for (int i = 0; i < QUIET_TICKS; i++)
		tick();
	tick_until(is_all_well);
}

/* An undo that has failed must say so, and must work when it is run again. */
static void finish_undo(void)
{
	come_to_rest();
	if (!w.has_switched) {
		REQUIRE(*group_of(DB)->operation->error != 0);
		REQUIRE(deployed_release() == undo.old_release);
		begin_undo();
		come_to_rest();
	}
	REQUIRE(w.has_switched && deployed_release() == undo.wanted.release);
	for (int v = 0; v < N_VOLUMES; v++) {
		REQUIRE(primary_share(v)->data.is_restored);
		REQUIRE(primary_share(v)->adopted.write == undo.wanted.writes[v]);
		REQUIRE(find_kept_write(v) >= old.writes[v]);
	}
}

/* ---- undoing ---- */

static void start_undo(const struct before *wanted)
{
	expect_switch();
	undo.is_under_way = true;
	undo.wanted = *wanted;
	undo.old_release = deployed_release();
	undo.n_old_entries = store_count(sim.store, PB__KIND__KIND_DATA_CHANGE);
	begin_undo();
}

/* Returns what the undo that has just been made has replaced. */
static struct before describe_undo(void)
{
	struct before b = {undo.wanted.number + 1, undo.old_release};

	for (int v = 0; v < N_VOLUMES; v++)
		b.writes[v] = find_kept_write(v);
	return b;
}

static void tick_for(int n_ticks)
{
	for (int i = 0; i < n_ticks; i++)
		tick();
}

static void suffer(int number)
{
	struct node *dead = number < N_FAULTS ? strike(number) : NULL;

	if (number == SLOW_RELEASE && group_operation(group_of(DB))->awaits_release) {
		undo.stalled_ticks = RELEASE_WAIT_TICKS - 10 + below(LONG_TICKS / 3);
		tick_for(undo.stalled_ticks + LONG_TICKS);
	}
	if (dead != NULL) {
		tick_for(LONG_TICKS);
		sim.now_ms += DAY_MS; /* past every time limit of an operation's steps */
		tick_for(LONG_TICKS / 3);
		dead->down_ticks = 0;
	}
	finish_undo();
	/* Whatever has happened on the way, the undo can be undone. */
	struct before replaced = describe_undo();

	start_undo(&replaced);
	tick_until(is_all_well);
	REQUIRE(w.has_switched);
	finish_undo();
}

static bool run(void *arg, uint64_t seed)
{
	struct before wanted;
	int n_steps[2];

	(void)arg;
	memset(&old, 0, sizeof old);
	msg_free((ProtobufCMessage *)undo.deploying);
	memset(&undo, 0, sizeof undo);
	world_begin(seed, /* pins_services */ false);
	come_to_rest();
	const char *description = past_make(seed, &wanted);

	for (int i = 0; i < 2; i++) {
		start_undo(&wanted);
		n_steps[i] = go_through(i == 0 ? "undo" : "undo's undo", N_UNDO_FAULTS, suffer);
		REQUIRE(w.has_switched);
		finish_undo();
		wanted = describe_undo();
	}
	printf("seed %" PRIu64 ": %d steps to undo %s, %d to undo that, %u faults\n", seed,
	       n_steps[0], description, n_steps[1], n_tried);
	return true;
}

int main(int argc, char **argv)
{
	world_read_options(argc, argv);
	return sim_run_seeds(argc, argv, run, NULL);
}
