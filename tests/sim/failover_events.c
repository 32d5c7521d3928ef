/* The faults, and the commands of operators, in failover_sim. */
#include "proto/standby/sync_state.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/failover.h"

enum { FAULT_TICKS = 200 * SECOND };

static unsigned size_mib = 64;

static const char *name_of(uint64_t node_id)
{
	static const char *const names[] = {"", "n1", "n2", "n3", "n4"};

	return names[node_id];
}

/* ---- deploying ---- */

void deploy_edit(Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	if (store_get(sim.store, kind, id) != NULL)
		msg_text_edit(store_tx_edit(tx, kind, id), text);
	else
		managers_create(tx, kind, id, text);
	REQUIRE(managers_commit(tx) == 0);
}

void deploy_policy(bool has_key)
{
	sw_autofree char *text =
		sw_asprintf("name: \"shop\" volume_policies { source: \"a\" sync_size: %u }",
			    has_key ? size_mib << 20 : 0);

	deploy_edit(PB__KIND__KIND_STACK, 1, text);
}

/* The revision's ID tells a node how many volumes the task has. */
void deploy_service(int n_volumes, const char *restart)
{
	static uint64_t n_revisions;
	uint64_t id = ++n_revisions * N_VOLUMES + n_volumes - 1;
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_autofree char *task = sw_asprintf(
		"task { %s container { image: \"db\" mounts { type: MOUNT_VOLUME source: \"a\" "
		"target: \"/a\" } %s } }",
		restart,
		n_volumes > 1 ? "mounts { type: MOUNT_VOLUME source: \"b\" target: \"/b\" }" : "");
	sw_autofree char *revision = sw_asprintf("service_id: 1 %s", task);
	Pb__Service *s;

	managers_create(tx, PB__KIND__KIND_REVISION, id, revision);
	if (store_service(sim.store, 1) == NULL)
		managers_create(tx, PB__KIND__KIND_SERVICE, 1,
				"stack_id: 1 spec { name: \"db\" replicas: 1 }");
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 1);
	s->revision_id = id;
	msg_text_edit(s->spec, task);
	msg_text_edit(s, "update { state: UPDATE_RUNNING }");
	s->update->started_ms = sim.now_ms;
	REQUIRE(managers_commit(tx) == 0);
}

/* ---- faults and commands ---- */

static void cut_link(struct node *n, int ticks)
{
	n->link_until = w.tick + ticks;
}

static void cut_managers(struct node *n, int ticks)
{
	n->managers_until = w.tick + ticks;
}

void event_partition(struct node *n, int ticks)
{
	cut_link(n, ticks);
	cut_managers(n, ticks);
}

static void delay_assignments(struct node *n, int ticks)
{
	n->deaf_until = w.tick + ticks;
}

static void lose_reports(struct node *n, int ticks)
{
	n->mute_until = w.tick + ticks;
}

void event_lose_quorum(struct node *n, int ticks)
{
	(void)n;
	leader_end_term(sim.leader);
	w.quorum_until = w.tick + ticks;
}

void event_shut_down(struct node *n, int ticks)
{
	n->shutdown_tick = w.tick + ticks;
}

void event_drain(struct node *n, int ticks)
{
	n->drained_until = w.tick + ticks;
	deploy_edit(PB__KIND__KIND_NODE, n->id, "spec { availability: DRAIN }");
}

void event_fail_self_check(struct node *n, int ticks)
{
	n->sick_until = w.tick + ticks;
}

static void lose_disk(struct node *n, int ticks)
{
	node_power_off(n, ticks);
	/* Until the volumes have their stamps, nothing can tell that a disk is new. */
	if (group_is_established(stored_group()))
		node_lose_disk(n);
}

static void fail_disk(struct node *n)
{
	EACH (h, n->halves)
		drbd_fail_disk(h);
}

static void fail_disk_and_crash(struct node *n)
{
	fail_disk(n);
	node_kill_agent(n, 2 * SECOND);
	n->crash_tick = w.tick + 1 + below(2 * SECOND);
}

/* That is long enough for a takeover from a primary that is still writing. */
static void stop_agent(struct node *n)
{
	if (n->id == stored_group()->primary_id &&
	    group_sync(stored_group())->state == PB__SYNC_STATE__SYNC_BOTH &&
	    w.tick >= n->agent_until)
		node_kill_agent(n, 70 * SECOND);
}

static void back_off(struct node *n, int ticks)
{
	n->back_off_until = w.tick + 3 * ticks;
}

static void back_up_managers(void)
{
	trace("the managers are backed up");
	check_backup();
	managers_back_up();
}

static void restore_managers(void)
{
	trace("the managers are restored");
	check_restore();
	EACH (n, w.nodes) {
		node_end_session(n);
		if (node_is_connected(n))
			cut_managers(n, below(10 * SECOND));
	}
	managers_restore();
}

static void go_back(struct node *n)
{
	(void)n;
	(sim.snapshot_len == 0 || below(3) == 0 ? back_up_managers : restore_managers)();
}

static void move(struct node *n)
{
	bool cancels = group_target_id(stored_group()) != 0;

	operator_request(cancels ? REQUEST_CANCEL : REQUEST_MOVE, "a",
			 name_of(below(3) ? n->id : 0));
}

static void promote(struct node *n)
{
	w.is_promoting = true;
	operator_request(below(2) ? REQUEST_PROMOTION : REQUEST_FORCED_PROMOTION, "a",
			 name_of(n->id));
	w.is_promoting = false;
}

static void back_up_or_restore(struct node *n)
{
	operator_request(w.backup[0] != 0 && below(2) ? REQUEST_RESTORE : REQUEST_BACKUP, "a",
			 name_of(n->id));
}

static void adopt(struct node *n)
{
	operator_adopt("a", name_of(n->id), n->copies[0].kept[below(KEPT_MAX)].name);
}

static void change_policy(struct node *n)
{
	(void)n;
	size_mib += below(2);
	deploy_policy(below(3) != 0);
}

static void change_members(struct node *n)
{
	uint64_t home_id = stored_group_of("b")->primary_id;

	(void)n;
	if (home_id == 0 || home_id == stored_group()->primary_id)
		deploy_service(1 + below(N_VOLUMES), "");
	else
		operator_request(REQUEST_MOVE, "b", name_of(stored_group()->primary_id));
}

static const struct event {
	const char *name;
	size_t rarity; /* one seed in this many has such events */
	void (*begin)(struct node *n, int ticks);
	void (*happen)(struct node *n); /* for an event without a duration */
	bool may_need_operator;
} events[] = {
	{"power cut", 2, node_power_off},
	{"partition", 2, event_partition},
	{"link cut", 2, cut_link},
	{"cut from the managers", 2, cut_managers},
	{"agent killed", 2, node_kill_agent},
	{"late assignments", 2, delay_assignments},
	{"lost reports", 2, lose_reports},
	{"no leader", 3, event_lose_quorum},
	{"shutdown", 3, event_shut_down},
	{"drain", 3, event_drain},
	{"failed self-check", 3, event_fail_self_check},
	{"disk lost", 8, lose_disk, NULL, true},
	{"disk fails", 4, NULL, fail_disk, true},
	{"disk fails, then the host", 4, NULL, fail_disk_and_crash, true},
	{"agent stopped", 5, NULL, stop_agent},
	{"steps back off", 4, back_off},
	{"managers' backup", 3, NULL, go_back, true},
	{"move", 2, NULL, move},
	{"promote", 4, NULL, promote, true},
	{"backup", 5, NULL, back_up_or_restore, true},
	{"adopt", 6, NULL, adopt, true},
	{"policy", 4, NULL, change_policy},
	{"members", 4, NULL, change_members},
};

static void make_event(const struct event *e)
{
	static const int longest[] = {SECOND, 5 * SECOND, 10 * SECOND, 20 * SECOND};
	const Pb__VolumeGroup *g = stored_group();
	uint64_t id = below(2) ? g->primary_id : group_sync(g)->standby_id;
	struct node *n = &w.nodes[id != 0 && below(5) != 0 ? (int)id - 1 : below(N_NODES)];
	int ticks = 1 + below(below(20) == 0 ? 150 * SECOND : longest[below(SW_COUNT(longest))]);

	if (w.tick <= w.quorum_until &&
	    (e->happen != NULL || e->begin == event_lose_quorum || e->begin == event_drain))
		return;
	trace("EVENT %s: %s, %d ticks", e->name, name_of(n->id), ticks);
	w.may_need_operator |= e->may_need_operator;
	if (e->begin != NULL)
		e->begin(n, ticks);
	if (e->happen != NULL)
		e->happen(n);
}

/* Events come in bursts, and often right after a decision, which the nodes have yet to hear of. */
void events_run_at_random(void)
{
	const struct event *chosen[SW_COUNT(events) + 1] = {&events[below(3)]};
	int n_chosen = 1, gap = (4 + below(30)) * SECOND, burst_until = 0;
	int sparseness = 1 + below(2), eagerness = 3 + below(6);
	uint64_t turn = 0;

	EACH (e, events)
		if (below((int)e->rarity * sparseness) == 0)
			chosen[n_chosen++] = e;
	for (w.has_faults = true; w.tick < FAULT_TICKS; world_tick()) {
		bool has_decided = turn != group_sync(stored_group())->turn;

		turn = group_sync(stored_group())->turn;
		if (below(has_decided ? eagerness : w.tick < burst_until ? 3 * SECOND : gap) != 0)
			continue;
		make_event(chosen[below(n_chosen)]);
		burst_until = w.tick + 2 * SECOND;
	}
	w.has_faults = false;
}

/* ---- stories: sequences that chance alone would hardly ever bring about ---- */

static void wait_about(int seconds)
{
	for (int i = seconds * SECOND + below(2 * SECOND); i > 0; i--)
		world_tick();
}

static void fail_standby_during_takeover(struct node *primary, struct node *standby)
{
	node_kill_agent(primary, 100 * SECOND);
	wait_about(60);
	delay_assignments(standby, below(8 * SECOND));
	wait_about(4);
	fail_disk_and_crash(standby);
}

static void fail_standby_unnoticed(struct node *primary, struct node *standby)
{
	node_kill_agent(primary, 100 * SECOND);
	fail_disk_and_crash(standby);
}

static void break_twice(struct node *primary, struct node *standby)
{
	back_off(primary, 8 * SECOND);
	cut_link(standby, 5 * SECOND);
	wait_about(10);
	cut_link(standby, 30 * SECOND);
}

/* The node that has taken over may be neither of the two that the restored managers know. */
static void forget_takeover(struct node *primary, struct node *standby)
{
	back_up_managers();
	if (below(2) == 0) {
		node_power_off(standby, 160 * SECOND);
		wait_about(135);
	}
	event_partition(primary, 25 * SECOND);
	wait_about(15);
	event_partition(&w.nodes[stored_group()->primary_id - 1], below(60 * SECOND));
	restore_managers();
}

static void restore_volume_in_doubt(struct node *primary, struct node *standby)
{
	back_up_managers();
	event_partition(primary, 60 * SECOND);
	wait_about(15);
	event_partition(standby, 60 * SECOND);
	restore_managers();
	wait_about(10);
	operator_request(REQUEST_RESTORE, "a", name_of(1 + below(N_NODES)));
}

static void lose_lone_primary(struct node *primary, struct node *standby)
{
	cut_link(standby, 25 * SECOND);
	wait_about(10);
	lose_disk(primary, SECOND);
}

static void bypass_lone_primary(struct node *primary, struct node *standby)
{
	(void)primary;
	cut_link(standby, 25 * SECOND);
	wait_about(10);
	operator_request(REQUEST_FORCED_PROMOTION, "a", "");
}

static void lose_primary_while_packing(struct node *primary, struct node *standby)
{
	(void)standby;
	deploy_policy(false);
	wait_about(10);
	primary->copying_until = w.tick + 15 * SECOND;
	deploy_policy(true);
	wait_about(12);
	node_power_off(primary, 20 * SECOND);
}

/* The halves are in sync all along, but lack the new member. */
static void lose_primary_while_member_joins(struct node *primary, struct node *standby)
{
	(void)standby;
	deploy_service(1, "");
	wait_about(10);
	primary->copying_until = w.tick + 15 * SECOND;
	deploy_service(N_VOLUMES, "");
	wait_about(12);
	node_power_off(primary, 20 * SECOND);
}

static struct half *half_on(struct node *n)
{
	return halves_find(n, stored_group()->sync->id);
}

static void cut_standby_after_resync(struct node *primary, struct node *standby)
{
	(void)primary;
	cut_link(standby, 10 * SECOND);
	wait_about(6);
	node_kill_agent(standby, below(20 * SECOND));
	wait_about(8);
	node_power_off(standby, SECOND);
}

static void require_kept_soon(const struct node *n)
{
	unsigned n_kept = n->copies[0].n_kept;

	wait_about(40);
	REQUIRE(n->copies[0].n_kept > n_kept);
}

/* DRBD's UUIDs are the same as at the snapshot, so it sees only the power cut. */
static void restore_standby(struct node *primary, struct node *standby)
{
	(void)primary;
	node_power_off(standby, 10 * SECOND);
	w.may_differ = half_on(standby)->has_holes = true;
	require_kept_soon(standby);
	REQUIRE(stored_group()->sync->audit->differed_id == standby->id);
}

/* Release 0.3 did not record any comparison. */
static void upgrade_damaged_standby(struct node *primary, struct node *standby)
{
	struct half *h = half_on(standby);

	(void)primary;
	node_kill_agent(standby, SECOND);
	h->record->compared_ms = 0;
	w.may_differ = h->has_holes = h->has_rotted = true;
	require_kept_soon(standby);
}

static void restore_primary(struct node *primary, struct node *standby)
{
	struct half *h = half_on(primary), snapshot = *h;
	bool precedes_takeover = below(3) != 0;
	unsigned n_writes;

	snapshot.record = msg_clone(&h->record->base);
	wait_about(12);
	node_power_off(primary, precedes_takeover ? 1 : 20 * SECOND);
	msg_free(&h->record->base);
	h->record = snapshot.record;
	memcpy(h->files, snapshot.files, sizeof h->files);
	if (!precedes_takeover) {
		require_kept_soon(primary);
		return;
	}
	if (below(2) == 0)
		node_power_off(standby, 10 * SECOND);
	n_writes = w.n_writes;
	wait_about(30);
	REQUIRE(w.n_writes == n_writes && group_primary_checks(stored_group())->went_back);
	if (below(2) == 0) {
		operator_request(REQUEST_PROMOTION, "a", "");
		require_kept_soon(primary);
	} else {
		operator_adopt("a", name_of(primary->id), "");
		require_kept_soon(standby);
	}
}

void events_run_story(void)
{
	static void (*const stories[])(struct node * primary,
				       struct node * standby) = {fail_standby_during_takeover,
								 fail_standby_unnoticed,
								 break_twice,
								 forget_takeover,
								 restore_volume_in_doubt,
								 lose_lone_primary,
								 bypass_lone_primary,
								 lose_primary_while_packing,
								 lose_primary_while_member_joins,
								 cut_standby_after_resync,
								 restore_standby,
								 upgrade_damaged_standby,
								 restore_primary};
	const Pb__VolumeGroup *g = stored_group();
	int story = below(SW_COUNT(stories));

	trace("story %d", story);
	w.may_need_operator = true;
	stories[story](&w.nodes[g->primary_id - 1], &w.nodes[g->sync->standby_id - 1]);
	wait_about(40);
}
