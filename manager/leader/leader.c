#include "manager/leader/leader.h"

#include "base/account.h"
#include "base/assert.h"
#include "base/backoff.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "manager/data/release_spec.h"
#include "manager/data/returned_files.h"
#include "manager/data/undo_log.h"
#include "manager/http/lasting_guards.h"
#include "manager/http/sites.h"
#include "manager/leader/address_owners.h"
#include "manager/leader/claims.h"
#include "manager/leader/deploy_order.h"
#include "manager/leader/invariants.h"
#include "manager/leader/liveness.h"
#include "manager/leader/migrate.h"
#include "manager/leader/previews.h"
#include "manager/leader/propagation.h"
#include "manager/leader/reports.h"
#include "manager/leader/rotation.h"
#include "manager/leader/upgrade.h"
#include "manager/orch/orch.h"
#include "manager/scope/event_owners.h"
#include "manager/store/events.h"
#include "manager/store/reasons.h"
#include "manager/volumes/groups.h"
#include "proto/cluster.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <sys/param.h>

/*
 * The leader works in passes, each of which produces one transaction. MAX_CHANGES_PER_PASS limits
 * the number of changes that each stage of a pass may make. This keeps the transaction well below
 * the size limit for a Raft entry. A small entry is also quick to write and read.
 */
enum { MAX_CHANGES_PER_PASS = 2000 };
/*
 * The longest time that an agent's report may be held back for batching. Agents report every
 * restart of a container. Thanks to batching, even many crash-looping tasks cause only a few Raft
 * entries per second.
 */
enum { MAX_BATCH_DELAY_MS = 250 };
/*
 * Whenever one task of a service changes, the next pass reads all of the service's tasks. That is
 * costly for a large service, so reports are also batched while its tasks are starting. The delay
 * grows in proportion to the number of replicas.
 */
enum { LARGE_SERVICE_REPLICAS = 200, REPLICAS_PER_MS_OF_DELAY = 10 };
/*
 * A sweep looks at every node, which takes about a microsecond for each. In a large cluster, a pass
 * skips it if there was one a moment ago: within one millisecond for each NODES_PER_SWEEP_MS nodes.
 */
enum { NODES_PER_SWEEP_MS = 50 };
/* After a pass fails, the leader pauses, because an immediate retry would most likely fail too. */
enum { FIRST_RETRY_MS = 50, MAX_RETRY_MS = 5000 };

enum { HISTORY_PERIOD_MS = 3600 * 1000 };

struct leader {
	struct store *store;
	struct store_watcher watcher;
	struct orch *orch;
	struct allocator *allocator;
	struct sched *sched;
	struct sites *sites;
	struct groups *groups;
	struct propagation *propagation; /* tracks how far network changes have spread */
	struct liveness *liveness;
	struct address_owners *address_owners; /* resolves conflicts between node addresses */
	struct claims claims;
	struct deploy_order deploy_order;
	struct previews previews;
	struct migration migration;
	struct migration migration_before_pass; /* it resumes here if the pass fails */
	uint64_t history_due_ms; /* when the entries of removed projects are next looked at */
	struct sw_rand rand;
	struct reports *reports;
	size_t max_changes; /* limit for the next pass; lowered after a pass that was too large */
	struct sw_backoff backoff;
	uint64_t retry_at_ms; /* no pass starts before this time */
	bool is_leader;
	bool pass_in_flight;     /* a pass has been proposed, and its result is pending */
	bool needs_pass;         /* something has changed since the last pass */
	bool has_urgent_reports; /* at least one report must be applied without delay */
	bool has_backlog;       /* the last pass could not allocate or place all that was waiting */
	bool has_swept;         /* the last pass included a sweep */
	uint64_t next_sweep_ms; /* no pass has one before this time */
	uint64_t mono_ms;       /* as of the last set_clock */
	uint64_t batch_due_ms;  /* when the batched reports are due, or UINT64_MAX */
	struct leader_violation violation;
};

static void set_clock(struct leader *l, uint64_t mono_ms)
{
	l->mono_ms = mono_ms;
	liveness_set_time(l->liveness, mono_ms);
}

static void leader_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	struct leader *l = arg;

	propagation_on_change(l->propagation, c, index);
	sched_on_change(l->sched, c);
	allocator_on_change(l->allocator, c);
	if (c->kind == PB__KIND__KIND_NODE)
		address_owners_on_node_changed(l->address_owners, (const Pb__Node *)c->old,
					       (const Pb__Node *)c->new);
	if (!l->is_leader)
		return;
	if (c->kind == PB__KIND__KIND_NODE && c->new == NULL) {
		liveness_forget_node(l->liveness, c->id);
		claims_forget_node(&l->claims, c->id);
	}
	orch_on_change(l->orch, c);
	sites_on_change(l->sites, c);
	groups_on_change(l->groups, c);
	previews_on_change(&l->previews, c);
	l->needs_pass = true;
}

static void rebuild_scheduler_and_allocator(struct leader *l)
{
	sched_reset(l->sched);
	allocator_rebuild(l->allocator);
}

/* Discards the state derived from a pass that was refused or whose outcome is unknown. */
static void abandon_pass(struct leader *l)
{
	if (l->pass_in_flight) {
		allocator_rebuild(l->allocator);
		sched_retry_waiting_tasks(l->sched); /* it has undone its own reservations */
	}
	l->pass_in_flight = false;
}

static void rescan_all(struct leader *l)
{
	orch_reset(l->orch);
	sites_reset(l->sites);
	groups_reset(l->groups);
	previews_look_again(&l->previews);
	l->needs_pass = true;
}

static void leader_on_reset(void *arg)
{
	struct leader *l = arg;

	rebuild_scheduler_and_allocator(l);
	propagation_reset(l->propagation);
	address_owners_reset(l->address_owners);
	if (l->is_leader)
		rescan_all(l);
}

static struct orch_placement placement_callbacks(const struct leader *l)
{
	return (struct orch_placement){
		.task_may_stay = sched_task_may_stay_on_node,
		.is_node_eligible = sched_node_is_eligible_for_spec,
		.can_move_to = sched_can_move_to_node,
		.uses_binpack = sched_uses_binpack,
		.is_tied = sched_service_is_tied,
		.arg = l->sched,
	};
}

static bool is_node_in_contact(void *liveness, uint64_t node_id)
{
	return liveness_is_in_contact(liveness, node_id);
}

struct leader *leader_new(struct store *s, uint64_t seed)
{
	struct leader *l = sw_new(struct leader);
	struct orch_placement placement;

	l->store = s;
	sw_rand_init(&l->rand, seed);
	l->allocator = allocator_new(s);
	l->sched = sched_new(s);
	l->sites = sites_new(s);
	l->groups = groups_new(s, l->sched);
	placement = placement_callbacks(l);
	l->orch = orch_new(s, &placement);
	l->propagation = propagation_new(s);
	l->liveness = liveness_new(s);
	orch_set_contact_source(l->orch, is_node_in_contact, l->liveness);
	l->address_owners = address_owners_new(s);
	l->reports = reports_new();
	l->max_changes = MAX_CHANGES_PER_PASS;
	l->backoff = (struct sw_backoff){.first_ms = FIRST_RETRY_MS, .max_ms = MAX_RETRY_MS};
	l->watcher = (struct store_watcher){
		.on_change = leader_on_change, .on_reset = leader_on_reset, .arg = l};
	store_watch(s, &l->watcher);
	return l;
}

void leader_set_time_zone_source(struct leader *l,
				 const struct sw_zone *(*find_zone)(void *arg, const char *name),
				 void *arg)
{
	orch_set_time_zone_source(l->orch, find_zone, arg);
	groups_set_time_zone_source(l->groups, find_zone, arg);
}

static void forget_reports_and_heartbeats(struct leader *l)
{
	reports_clear(l->reports);
	claims_clear(&l->claims);
	liveness_stop_tracking(l->liveness);
}

void leader_free(struct leader *l)
{
	if (l == NULL)
		return;
	store_unwatch(l->store, &l->watcher);
	forget_reports_and_heartbeats(l);
	deploy_order_forget(&l->deploy_order);
	previews_reset(&l->previews);
	orch_free(l->orch);
	allocator_free(l->allocator);
	sched_free(l->sched);
	sites_free(l->sites);
	groups_free(l->groups);
	propagation_free(l->propagation);
	liveness_free(l->liveness);
	address_owners_free(l->address_owners);
	reports_free(l->reports);
	free(l);
}

void leader_begin_term(struct leader *l, uint64_t mono_ms)
{
	forget_reports_and_heartbeats(l);
	deploy_order_forget(&l->deploy_order); /* other leaders may have taken deploys meanwhile */
	previews_reset(&l->previews);
	l->is_leader = true;
	l->migration = (struct migration){0};
	l->has_urgent_reports = false;
	abandon_pass(l);
	l->mono_ms = mono_ms;
	l->batch_due_ms = UINT64_MAX;
	l->retry_at_ms = l->next_sweep_ms = 0;
	sw_backoff_reset(&l->backoff);
	liveness_start_tracking(l->liveness, mono_ms);
	propagation_on_elected(l->propagation);
	sched_retry_waiting_tasks(l->sched);
	allocator_schedule_retry(l->allocator);
	rescan_all(l);
}

void leader_allow_time_to_reconnect(struct leader *l)
{
	liveness_allow_time_to_reconnect(l->liveness);
}

void leader_end_term(struct leader *l)
{
	l->is_leader = false;
	forget_reports_and_heartbeats(l);
	abandon_pass(l);
}

/* ---- inputs ---- */

/*
 * How long the status may be held back to be batched with others. There is no delay if the task has
 * ended, if a user is stopping or starting it, or if it changes state during a rolling update.
 */
static uint64_t batch_delay_ms(const struct leader *l, const Pb__Task *t, const Pb__TaskStatus *s)
{
	const Pb__Service *service = store_service(l->store, t->service_id);
	uint64_t ms;

	if (s->stopped != t->stopped || s->paused != t->paused || task_has_request(t))
		return 0;
	if (s->state == t->state && s->state == PB__TASK_STATE__TASK_RUNNING)
		return MAX_BATCH_DELAY_MS;
	if (s->state > PB__TASK_STATE__TASK_RUNNING || service == NULL ||
	    service->spec->replicas < LARGE_SERVICE_REPLICAS || service_is_updating(service))
		return 0;
	ms = service->spec->replicas / REPLICAS_PER_MS_OF_DELAY;
	return ms < MAX_BATCH_DELAY_MS ? ms : MAX_BATCH_DELAY_MS;
}

/*
 * Reports about another node's tasks are dropped here. Only the latest report for each task is
 * kept, so a false one could otherwise displace the genuine one.
 */
void leader_record_status(struct leader *l, uint64_t node_id, const Pb__TaskStatus *s)
{
	const Pb__Task *t = store_task(l->store, s->task_id);
	uint64_t wait_ms;

	if (!l->is_leader || t == NULL || t->node_id != node_id)
		return;
	reports_add_status(l->reports, node_id, s);
	wait_ms = batch_delay_ms(l, t, s);
	if (wait_ms == 0)
		l->has_urgent_reports = true;
	else if (l->mono_ms + wait_ms < l->batch_due_ms)
		l->batch_due_ms = l->mono_ms + wait_ms;
}

void leader_record_heartbeat(struct leader *l, uint64_t node_id, uint64_t mono_ms)
{
	const Pb__Node *n;

	if (!l->is_leader)
		return;
	set_clock(l, mono_ms);
	liveness_record_heartbeat(l->liveness, node_id);
	claims_record_heartbeat(&l->claims, node_id, mono_ms);
	n = store_node(l->store, node_id);
	if (n != NULL && n->state != PB__NODE_STATE__NODE_READY)
		l->needs_pass = true;
}

Pb__ClaimVerdict leader_judge_claim(struct leader *l, const Pb__IdentityClaim *claim,
				    uint64_t mono_ms)
{
	Pb__ClaimVerdict verdict = claims_judge(&l->claims, l->store, claim, mono_ms);

	/* A node that has only moved must not be marked as down while it waits for the verdict. */
	set_clock(l, mono_ms);
	if (verdict == PB__CLAIM_VERDICT__CLAIM_PENDING)
		liveness_record_heartbeat(l->liveness, claim->node_id);
	return verdict;
}

size_t leader_list_overdue_nodes(const struct leader *l, uint64_t *ret, size_t max)
{
	return l->is_leader && l->has_swept ? liveness_list_overdue_nodes(l->liveness, ret, max)
					    : 0;
}

void leader_record_connection_refused(struct leader *l, uint64_t node_id, uint64_t mono_ms)
{
	if (!l->is_leader)
		return;
	set_clock(l, mono_ms);
	liveness_record_connection_refused(l->liveness, node_id);
}

size_t leader_take_nodes_to_probe(struct leader *l, uint64_t *ret, size_t max)
{
	return l->is_leader && l->has_swept ? liveness_take_nodes_to_probe(l->liveness, ret, max)
					    : 0;
}

void leader_record_probe(struct leader *l, uint64_t node_id, bool connected)
{
	liveness_record_probe(l->liveness, node_id, connected);
}

void leader_record_description(struct leader *l, uint64_t node_id, const Pb__NodeDescription *d)
{
	if (!l->is_leader)
		return;
	liveness_record_new_session(l->liveness, node_id); /* each begins with a description */
	reports_add_description(l->reports, node_id, d);
	l->needs_pass = true;
}

void leader_record_network_applied_index(struct leader *l, uint64_t node_id, uint64_t index)
{
	if (l->is_leader && propagation_set_applied_index(l->propagation, node_id, index))
		l->needs_pass = true;
}

/* ---- the pass ---- */

static void set_node_state(struct store_tx *tx, uint64_t id, Pb__NodeState state,
			   Pb__NodeReason reason, const char *message)
{
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);

	n->state = state;
	n->state_ms = store_tx_now(tx);
	node_set_message(tx, n, reason, message);
}

static void mark_address_conflict(struct store_tx *tx, const Pb__Node *n, uint64_t address_owner_id)
{
	char reason[160];

	snprintf(
		reason, sizeof reason,
		"its address %.64s belongs to node %s, which is up: give this node another address",
		n->description->address, sw_id_format(address_owner_id).text);
	if (!sw_streq(n->message, reason))
		set_node_state(tx, n->id, PB__NODE_STATE__NODE_DOWN,
			       PB__NODE_REASON__NODE_REASON_OTHER, reason);
}

static void update_ready_node_message(struct store_tx *tx, const Pb__Node *n,
				      bool host_refuses_connections, bool is_unreachable,
				      const char *clone_address)
{
	Pb__NodeReason reason = PB__NODE_REASON__NODE_REASON_OTHER;
	sw_autofree char *text = NULL;

	if (clone_address != NULL) {
		reason = PB__NODE_REASON__NODE_CLONED;
		text = sw_asprintf(CLUSTER_CLONE_TEXT
				   " is refused: the copy is at %s, the original at %.64s",
				   clone_address, n->description->address);
	} else if (host_refuses_connections) {
		text = sw_strdup("its agent is not running, but its containers may still be up");
	} else if (is_unreachable) {
		reason = PB__NODE_REASON__NODE_UNREACHABLE;
		text = sw_asprintf(CLUSTER_UNREACHABLE_TEXT "%.64s:%u: " CLUSTER_UNREACHABLE_ADVICE,
				   n->description->address, n->description->peer_port);
	}
	if (!sw_streq(n->message, text ?: ""))
		node_set_message(tx, store_tx_edit(tx, PB__KIND__KIND_NODE, n->id), reason,
				 text ?: "");
}

static void mark_ready(struct leader *l, struct store_tx *tx, uint64_t node_id)
{
	set_node_state(tx, node_id, PB__NODE_STATE__NODE_READY, PB__NODE_REASON__NODE_REASON_OTHER,
		       "");
	orch_handle_node_return(l->orch, tx, node_id);
}

static void update_liveness(struct leader *l, struct store_tx *tx, const Pb__Node *n)
{
	bool alive = liveness_is_node_alive(l->liveness, n->id);
	uint64_t address_owner_id =
		alive ? address_owners_find_conflict(l->address_owners, n->id) : 0;

	if (address_owner_id != 0)
		mark_address_conflict(tx, n, address_owner_id);
	else if (alive && n->state != PB__NODE_STATE__NODE_READY)
		mark_ready(l, tx, n->id);
	else if (!alive && n->state == PB__NODE_STATE__NODE_READY && !upgrade_is_holding(l->store))
		set_node_state(tx, n->id, PB__NODE_STATE__NODE_DOWN, PB__NODE_REASON__NODE_SILENT,
			       NODE_SILENT_MESSAGE);
	else if (alive)
		update_ready_node_message(tx, n,
					  liveness_host_refuses_connections(l->liveness, n->id),
					  liveness_is_unreachable(l->liveness, n->id),
					  claims_clone_address(&l->claims, n->id, l->mono_ms));
}

/* Returns true if some changes had to be left for the next pass. */
static bool update_liveness_of_all_nodes(struct leader *l, struct store_tx *tx)
{
	uint64_t interval_ms = store_count(l->store, PB__KIND__KIND_NODE) / NODES_PER_SWEEP_MS;
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(l->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		if (store_tx_change_count(tx) >= l->max_changes)
			return true;
		update_liveness(l, tx, (const Pb__Node *)object);
	}
	l->next_sweep_ms = l->mono_ms + (interval_ms < LIVENESS_MAX_TICK_INTERVAL_MS
						 ? interval_ms
						 : LIVENESS_MAX_TICK_INTERVAL_MS);
	return false;
}

static bool must_delay_pass(const struct leader *l, uint64_t mono_ms)
{
	return l->pass_in_flight || mono_ms < l->retry_at_ms;
}

/*
 * If the pass violates an invariant, records the details in l->violation and returns true. The
 * caller then drops the pass, and the next pass starts from rebuilt state.
 */
static bool violates_invariant(struct leader *l, const struct store_tx *tx)
{
	l->violation.rule = invariants_check_tx(tx, &l->violation.id);
	return l->violation.rule != NULL;
}

/* Returns true if some changes had to be left for the next pass. */
static bool make_decisions(struct leader *l, struct store_tx *tx)
{
	previews_run(&l->previews, tx, l->mono_ms);
	bool more_work = groups_run(l->groups, tx, l->max_changes);

	/*
	 * A task is cheapest if one pass creates and places it. If both kept the same pace, a backlog
	 * would never shrink, and every later task would be written twice.
	 */
	more_work |= orch_run(l->orch, tx, &l->rand,
			      l->has_backlog ? (l->max_changes + 1) / 2 : l->max_changes);
	lasting_guards_follow_pass(tx, &l->rand);
	left_behind_follow_pass(tx);
	returned_files_follow_pass(tx);
	release_follow_services(tx);
	more_work |= sites_run(l->sites, tx, &l->rand, l->max_changes);
	propagation_run(l->propagation, tx, l->mono_ms, l->max_changes);
	l->has_backlog = allocator_run(l->allocator, tx, l->max_changes);
	l->has_backlog |= sched_run(l->sched, tx, l->max_changes);
	groups_follow_placements(l->groups, tx);
	previews_follow_pass(tx);
	if (l->mono_ms >= l->history_due_ms) {
		undo_log_expire(tx);
		l->history_due_ms = l->mono_ms + HISTORY_PERIOD_MS;
	}
	return more_work || l->has_backlog;
}

struct store_tx *leader_compute_pass(struct leader *l, int64_t wall_ms, uint64_t mono_ms)
{
	struct store_tx *tx;
	bool more_work = false;

	l->violation = (struct leader_violation){0};
	if (!l->is_leader || must_delay_pass(l, mono_ms))
		return NULL;
	tx = store_tx_new(l->store, wall_ms);
	set_clock(l, mono_ms);
	l->has_urgent_reports = !reports_apply(l->reports, tx, l->max_changes);
	if (!l->has_urgent_reports)
		l->batch_due_ms = UINT64_MAX;
	l->has_swept = mono_ms >= l->next_sweep_ms;
	if (l->has_swept) {
		/* The clock decides how many sweeps there are, so no change pays for them. */
		struct sw_account *former = sw_account_switch(sw_account_named("sweep"));

		upgrade_format_when_due(tx);
		liveness_check_for_silent_crowd(l->liveness);
		more_work = update_liveness_of_all_nodes(l, tx);
		rotation_try_retire_former_ca(l->store, tx);
		sw_account_switch(former);
	}
	l->migration_before_pass = l->migration;
	/* The decisions rest on committed objects, so they wait for a pass that migrates none. */
	if (!upgrade_is_holding(l->store))
		more_work |=
			migrate_objects(&l->migration, tx, l->max_changes) || make_decisions(l, tx);
	l->needs_pass = more_work || l->has_urgent_reports;
	events_trim(tx); /* operators add events too, even if a pass has nothing else to do */
	if (store_tx_is_empty(tx)) {
		reports_finish_pass(l->reports, /* committed */ true);
		store_tx_free(tx);
		return NULL;
	}
	events_record_changes(tx, &l->rand);
	event_owners_record(tx);
	l->pass_in_flight = true;
	if (violates_invariant(l, tx)) {
		store_tx_free(tx);
		leader_finish_pass(l, SW_EINTERNAL);
		return NULL;
	}
	return tx;
}

const struct leader_violation *leader_last_rule_violation(const struct leader *l)
{
	return l->violation.rule != NULL ? &l->violation : NULL;
}

/*
 * Uses the last pass's result to decide how large the next pass may be and when it may start. After
 * a conflict (an operator's write came first) there is no need to wait, because the next pass will
 * see that write.
 */
static void plan_next_pass(struct leader *l, int rc)
{
	if (rc == SW_ETOOBIG)
		l->max_changes = l->max_changes > 4 ? l->max_changes / 4 : 1;
	else if (rc == 0)
		l->max_changes = l->max_changes < MAX_CHANGES_PER_PASS / 2 ? l->max_changes * 2
									   : MAX_CHANGES_PER_PASS;
	if (rc == 0 || rc == SW_ECONFLICT) {
		l->retry_at_ms = 0;
		sw_backoff_reset(&l->backoff);
	} else {
		l->retry_at_ms = l->mono_ms + sw_backoff_next(&l->backoff, &l->rand);
	}
}

void leader_finish_pass(struct leader *l, int rc)
{
	if (!l->pass_in_flight)
		return;
	plan_next_pass(l, rc);
	reports_finish_pass(l->reports, rc == 0);
	if (rc != 0) {
		l->migration = l->migration_before_pass;
		abandon_pass(l);
		rescan_all(l);
		l->has_urgent_reports |= reports_are_pending(l->reports);
	}
	l->pass_in_flight = false;
}

bool leader_has_work(const struct leader *l)
{
	return l->is_leader && !must_delay_pass(l, l->mono_ms) &&
	       (l->needs_pass || l->has_urgent_reports);
}

bool leader_has_delayed_reports(const struct leader *l)
{
	return l->is_leader && l->batch_due_ms != UINT64_MAX;
}

static uint64_t ms_until_next_sweep(const struct leader *l, uint64_t mono_ms)
{
	uint64_t earliest_ms = l->next_sweep_ms > mono_ms ? l->next_sweep_ms - mono_ms : 0;
	uint64_t due_ms = l->has_swept || l->next_sweep_ms == 0
				  ? liveness_ms_until_next_tick(l->liveness, mono_ms)
				  : 0;

	return due_ms > earliest_ms ? due_ms : earliest_ms;
}

uint64_t leader_ms_until_next_pass(const struct leader *l, int64_t wall_ms, uint64_t mono_ms)
{
	if (!l->is_leader || l->pass_in_flight)
		return UINT64_MAX;
	if (mono_ms < l->retry_at_ms)
		return l->retry_at_ms - mono_ms;
	/* What is due stays so until the hold ends, and must not make the leader spin. */
	if (upgrade_is_holding(l->store))
		return MAX_BATCH_DELAY_MS;
	uint64_t propagation_remaining_ms = propagation_ms_until_due(l->propagation, mono_ms);
	uint64_t wait_ms = ms_until_next_sweep(l, mono_ms);
	int64_t due_wall_ms = orch_next_due_ms(l->orch),
		upgrade_wall_ms = upgrade_due_at_ms(l->store);

	wait_ms = propagation_remaining_ms < wait_ms ? propagation_remaining_ms : wait_ms;
	due_wall_ms = upgrade_wall_ms < due_wall_ms ? upgrade_wall_ms : due_wall_ms;
	if (groups_next_due_ms(l->groups) < due_wall_ms)
		due_wall_ms = groups_next_due_ms(l->groups);
	if (sched_next_due_ms(l->sched) < due_wall_ms)
		due_wall_ms = sched_next_due_ms(l->sched);
	if (due_wall_ms != INT64_MAX) {
		uint64_t remaining_ms =
			due_wall_ms > wall_ms ? (uint64_t)(due_wall_ms - wall_ms) : 0;

		wait_ms = remaining_ms < wait_ms ? remaining_ms : wait_ms;
	}
	const uint64_t due_ms = MIN(l->batch_due_ms, l->previews.due_ms);

	if (due_ms != UINT64_MAX) {
		uint64_t remaining_ms = due_ms > mono_ms ? due_ms - mono_ms : 0;

		wait_ms = remaining_ms < wait_ms ? remaining_ms : wait_ms;
	}
	return wait_ms;
}

struct deploy_order *leader_get_deploy_order(struct leader *l)
{
	return &l->deploy_order;
}

const struct allocator *leader_get_allocator(const struct leader *l)
{
	return l->allocator;
}

size_t leader_plan_moves(const struct leader *l, const Pb__Service *s, int64_t wall_ms,
			 uint64_t *ret, size_t max)
{
	const struct orch_placement p = placement_callbacks(l);
	int64_t unused_due_ms = INT64_MAX;

	return orch_plan_moves(l->store, &p, s, wall_ms, /* min_uptime_ms */ 0, ret, max,
			       &unused_due_ms);
}

const struct sched *leader_get_scheduler(const struct leader *l)
{
	return l->sched;
}

bool leader_site_is_pending(const struct leader *l, uint64_t service_id)
{
	return sites_is_pending(l->sites, service_id);
}

uint64_t leader_network_applied_index(const struct leader *l, uint64_t node_id)
{
	return propagation_applied_index(l->propagation, node_id);
}
