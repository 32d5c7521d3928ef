/*
 * The invariants of the simulated cluster.
 *
 * - As log entries are applied: everything in manager/leader/invariants.h holds. Addresses, ports
 *   and VXLAN network identifiers (VNIs) are unique. A slot (a replica's number) has at most one
 *   live task, except during an update or a move to another node. A task is marked reachable only
 *   if all nodes route traffic to it.
 * - When an agent acts: it never stops or drops a task that should be running, and it never stops a
 *   task while a node still sends new connections to that task.
 * - Once fault injection has ended: no acknowledged write is lost, and exactly the desired tasks
 *   are running and receiving connections.
 *
 * In this file, a node "sends connections" to a task if the node's view of the network lists the
 * task's endpoint as ready.
 */
#include "manager/leader/invariants.h"
#include "manager/leader/propagation.h"
#include "proto/local.pb-c.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

#include <string.h>

/* Once the faults have ended, all nodes apply the managers' state within this time. */
enum { PROPAGATION_MS = 1000 };

static bool is_node_ready(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY;
}

/*
 * Records when the task was first asked to stop. Deleting a task counts as asking it to stop; `t`
 * is then NULL. The stored value is the time plus 1, so that 0 can mean "never".
 */
static void record_stopping_since(struct world *w, uint64_t task_id, const Pb__Task *t)
{
	if (t != NULL && t->desired <= PB__TASK_STATE__TASK_RUNNING) /* it may have been kept */
		ordered_map_remove(&w->stopping_since, ordered_map_id_key(task_id));
	else if (!ordered_map_has(&w->stopping_since, ordered_map_id_key(task_id)))
		ordered_map_set(&w->stopping_since, ordered_map_id_key(task_id),
				(void *)(uintptr_t)(w->sim.now_ms + 1));
}

const struct store *newest_store(const struct world *w)
{
	const struct store *newest = NULL;

	for (int i = 0; i < N_MANAGERS; i++)
		if (w->managers[i].raft.core != NULL &&
		    (newest == NULL ||
		     store_applied_index(w->managers[i].store) > store_applied_index(newest)))
			newest = w->managers[i].store;
	return newest;
}

/* ---- agents' actions ---- */

void report_violation(void *arg, const char *message, uint64_t task_id)
{
	const struct agent *a = arg;

	world_fail(a->world, message, task_id, a->node_id);
}

static bool assignments_include_task(const Pb__Assignments *assignments, uint64_t task_id)
{
	for (size_t i = 0; i < assignments->n_tasks; i++)
		if (assignments->tasks[i]->task->id == task_id)
			return true;
	return false;
}

/*
 * A manager that lags behind does not know about the newest tasks. Such a manager must not send a
 * node a snapshot (a full list of assignments) that omits a task that the node should keep running.
 */
void check_assignment_snapshot(const struct agent *a, const Pb__Assignments *assignments)
{
	struct ordered_map_iter it = ordered_map_begin(&a->host.records);

	for (const Pb__TaskRecord *r; (r = ordered_map_next(&it)) != NULL;) {
		const Pb__Task *t = store_task(newest_store(a->world), it.key.first);

		if (t != NULL && task_counts_as_replica(t) && r->status == NULL &&
		    !assignments_include_task(assignments, t->id))
			world_fail(a->world, "a task that should be running was dropped", t->id,
				   a->node_id);
	}
}

/*
 * Checks that the agent has accepted each task. An agent rejects a task if it lacks the task's
 * revision (a version of the task spec). Managers send each revision only once, so this check
 * catches an agent that discards a revision too early.
 */
void check_tasks_accepted(const struct agent *a, const Pb__Assignments *assignments)
{
	for (size_t i = 0; i < assignments->n_tasks; i++) {
		const Pb__Task *t = assignments->tasks[i]->task;
		Pb__Container container;
		struct sw_error err;

		if (!task_has_ended(t) &&
		    tasks_describe(a->host.tasks, t->id, &container, &err) != 0)
			world_fail(a->world, "an agent did not accept an assigned task", t->id,
				   a->node_id);
	}
}

/*
 * A task that has ended must not be started. During the calm (fault-free) phase, nodes must not
 * send connections to a task that is being started or restarted.
 */
void check_task_may_start(void *arg, uint64_t task_id)
{
	const struct agent *a = arg;
	struct world *w = a->world;
	const struct store *s = newest_store(w);
	const Pb__Task *t = s != NULL ? store_task(s, task_id) : NULL;

	if (t != NULL && task_has_ended(t))
		world_fail(w, "a task was started after it had ended", task_id, a->node_id);
	for (int i = 0; w->calm && t != NULL && !task_has_request(t) && i < N_AGENTS; i++)
		if (!w->agents[i].is_network_stuck &&
		    has_endpoint_visible_to_clients(&w->agents[i], s, t, /* ready */ true))
			world_fail(w, "a node sends connections to a task that is starting",
				   task_id, w->agents[i].node_id);
}

/*
 * A healthy task may be stopped only at the managers' request. Even then, the agent must wait until
 * no ready node sends new connections to the task, or until PROPAGATION_TIMEOUT_MS has passed.
 */
void check_task_may_stop(void *arg, uint64_t task_id)
{
	const struct agent *a = arg;
	struct world *w = a->world;
	const struct store *s = newest_store(w);
	const Pb__Task *t = s != NULL ? store_task(s, task_id) : NULL;
	uint64_t stopping_since = (uint64_t)(uintptr_t)ordered_map_get(&w->stopping_since,
								       ordered_map_id_key(task_id));
	const Pb__TaskRecord *record =
		ordered_map_get(&a->host.records, ordered_map_id_key(task_id));

	/* As in Docker, a user's stop does not wait for connections to end. */
	if (record != NULL && task_has_request(record->assignment->task))
		return;
	/* A shutdown gives up on the managers in the end, and the next agent finishes the stop. */
	if (record != NULL && record->interrupted &&
	    (a->shutdown_since_ms == 0 ||
	     w->sim.now_ms >= a->shutdown_since_ms + SHUTDOWN_MANAGERS_WAIT_MS))
		return;
	/* The request to stop an anchor covers the sidecars in its network namespace. */
	if (record != NULL && record->revision->task->n_anchors > 0 &&
	    record->revision->task->anchors[0]->network &&
	    ordered_map_has(&w->stopping_since,
			    ordered_map_id_key(record->assignment->task->anchor_task_ids[0])))
		return;
	if (stopping_since == 0)
		world_fail(w, "a task that should be running was stopped", task_id, a->node_id);
	if (t == NULL || t->state != PB__TASK_STATE__TASK_RUNNING ||
	    w->sim.now_ms + 1 >= stopping_since + PROPAGATION_TIMEOUT_MS ||
	    a->last_not_ready_ms + 1 >= stopping_since || !is_node_ready(store_node(s, a->node_id)))
		return;
	for (int i = 0; i < N_AGENTS; i++)
		if (w->agents[i].last_not_ready_ms + 1 < stopping_since &&
		    is_node_ready(store_node(s, w->agents[i].node_id)) &&
		    has_endpoint_visible_to_clients(&w->agents[i], s, t, /* ready */ true))
			world_fail(w, "a task was stopped while still receiving connections", t->id,
				   w->agents[i].node_id);
	w->n_stop_checks++;
}

/* ---- managers' decisions ---- */

static void record_running_since(struct world *w, const Pb__Task *t)
{
	if (t->state != PB__TASK_STATE__TASK_RUNNING || t->restarting)
		ordered_map_remove(&w->running_since, ordered_map_id_key(t->id));
	else if (!ordered_map_has(&w->running_since, ordered_map_id_key(t->id)))
		ordered_map_set(&w->running_since, ordered_map_id_key(t->id),
				(void *)(uintptr_t)(w->sim.now_ms + 1));
}

/*
 * A task counts as reachable once every ready node sends connections to it, or after
 * PROPAGATION_TIMEOUT_MS.
 */
static void check_became_reachable(const struct manager *m, const Pb__Task *before,
				   const Pb__Task *after)
{
	struct world *w = m->world;
	uint64_t running_since = (uint64_t)(uintptr_t)ordered_map_get(
		&w->running_since, ordered_map_id_key(after->id));

	if (after->n_networks == 0 || !after->reachable || (before != NULL && before->reachable) ||
	    after->desired > PB__TASK_STATE__TASK_RUNNING ||
	    w->sim.now_ms + 1 >= running_since + PROPAGATION_TIMEOUT_MS)
		return;
	for (int i = 0; i < N_AGENTS; i++) {
		const struct agent *a = &w->agents[i];

		if (a->last_not_ready_ms + 1 < running_since &&
		    is_node_ready(store_node(m->store, a->node_id)) &&
		    has_endpoint_visible_to_clients(a, m->store, after, /* ready */ false))
			world_fail(w, "a task is marked reachable before every node routes to it",
				   after->id, a->node_id);
	}
	w->n_reachability_checks++;
}

void check_store_change(void *arg, const struct store_change *c, uint64_t index)
{
	struct manager *m = arg;
	const char *broken_rule = invariants_check_change(c);

	if (broken_rule != NULL)
		world_fail(m->world, broken_rule, c->id, index);
	if (c->kind == PB__KIND__KIND_TASK && index > m->world->max_applied_index)
		record_stopping_since(m->world, c->id, (const Pb__Task *)c->new);
	if (c->kind == PB__KIND__KIND_TASK && c->new != NULL) {
		check_placement_follows_volume(m, (const Pb__Task *)c->old,
					       (const Pb__Task *)c->new);
		sidecars_check_placement(m, (const Pb__Task *)c->old, (const Pb__Task *)c->new);
		slow_starters_check_change(m, (const Pb__Task *)c->old, (const Pb__Task *)c->new);
		stops_check_change(m, (const Pb__Task *)c->old, (const Pb__Task *)c->new);
		check_dependency_order(m, (const Pb__Task *)c->old, (const Pb__Task *)c->new);
	}
	if (index > m->world->max_applied_index && c->kind == PB__KIND__KIND_TASK &&
	    c->new != NULL) {
		record_running_since(m->world, (const Pb__Task *)c->new);
		check_became_reachable(m, (const Pb__Task *)c->old, (const Pb__Task *)c->new);
	}
	check_secret_or_config_change(m, c);
	stacks_check_change(m, c);
	if (c->kind == PB__KIND__KIND_NODE && find_agent_by_node_id(m->world, c->id) != NULL &&
	    c->new != NULL &&
	    (!is_node_ready((const Pb__Node *)c->old) || !is_node_ready((const Pb__Node *)c->new)))
		find_agent_by_node_id(m->world, c->id)->last_not_ready_ms = m->world->sim.now_ms;
	if (c->kind == PB__KIND__KIND_SERVICE) {
		const char *violation = sim_job_check_change((const Pb__Service *)c->old,
							     (const Pb__Service *)c->new);

		if (violation != NULL)
			world_fail(m->world, violation, c->id, index);
	}
}

bool is_updating_or_gone(const Pb__Service *s)
{
	return s == NULL ||
	       (s->update != NULL && s->update->state != PB__UPDATE_STATE__UPDATE_NONE &&
		s->update->state != PB__UPDATE_STATE__UPDATE_COMPLETED &&
		s->update->state != PB__UPDATE_STATE__ROLLBACK_COMPLETED);
}

/* No port may be published twice, even while an update moves it between services. */
static void check_ports(struct manager *m, const Pb__Service *s, struct ordered_map *ports)
{
	for (size_t i = 0; i < s->n_ports; i++)
		if (ordered_map_set(ports, ordered_map_id_key(s->ports[i]->published), m) != NULL)
			world_fail(m->world, "a port is published twice", s->id,
				   s->ports[i]->published);
}

/* Reservations must never exceed a node's memory, not even with bin packing. */
static void check_capacity(struct manager *m, const Pb__Node *n)
{
	const Pb__Resources *capacity = n->description != NULL ? n->description->resources : NULL;
	struct store_iter it = {0};
	uint64_t reserved = 0;

	for (const Pb__Task *t; (t = store_next_node_task(m->store, n->id, &it)) != NULL;) {
		const Pb__Revision *r = store_revision(m->store, t->revision_id);

		if (task_holds_resources(t) && r != NULL && r->task->reservations != NULL)
			reserved += r->task->reservations->memory;
	}
	if (reserved > (capacity != NULL ? capacity->memory : 0))
		world_fail(m->world, "reservations exceed a node's memory", n->id, reserved);
}

void check_store(struct manager *m)
{
	struct ordered_map ports = {0}, addresses = {0}, slots = {0}, vnis = {0},
			   node_numbers = {0};
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const Pb__Task *t = (const Pb__Task *)object;

		for (size_t i = 0; i < t->n_networks && !task_has_ended(t); i++)
			if (ordered_map_set(&addresses,
					    ordered_map_pair_key(t->networks[i]->network_id,
								 t->networks[i]->address),
					    m) != NULL)
				world_fail(m->world, "a task's address is not unique", t->id,
					   t->networks[i]->address);
		if (task_counts_as_replica(t) && !t->moving && !task_is_stopped(t) &&
		    !is_updating_or_gone(store_service(m->store, t->service_id)) &&
		    t->job_run == 0 &&
		    ordered_map_set(&slots,
				    ordered_map_pair_key(t->service_id,
							 t->slot != 0 ? t->slot : t->node_id),
				    m) != NULL)
			world_fail(m->world, "a slot has two live tasks", t->service_id, t->slot);
	}
	it = (struct store_iter){0};
	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = (const Pb__Service *)object;
		const char *violation =
			s->job != NULL ? sim_job_check_concurrency(m->store, s) : NULL;

		if (violation != NULL)
			world_fail(m->world, violation, s->id, 0);
		check_ports(m, s, &ports);
		for (size_t i = 0; i < s->n_vips; i++)
			if (ordered_map_set(&addresses,
					    ordered_map_pair_key(s->vips[i]->network_id,
								 s->vips[i]->address),
					    m) != NULL)
				world_fail(m->world, "a virtual IP is not unique", s->id,
					   s->vips[i]->address);
	}
	it = (struct store_iter){0};
	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)object;

		if (n->number != 0 &&
		    ordered_map_set(&node_numbers, ordered_map_id_key(n->number), m) != NULL)
			world_fail(m->world, "a node number is not unique", n->id, n->number);
		check_capacity(m, n);
		check_device_assignments(m, n);
		check_cards(m, n);
	}
	it = (struct store_iter){0};
	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_NETWORK, &it)) != NULL;) {
		const Pb__Network *n = (const Pb__Network *)object;

		if (n->vni != 0 && ordered_map_set(&vnis, ordered_map_id_key(n->vni), m) != NULL)
			world_fail(m->world, "a VNI is not unique", n->id, n->vni);
	}
	stacks_check_store(m);
	ordered_map_fini(&ports);
	ordered_map_fini(&addresses);
	ordered_map_fini(&slots);
	ordered_map_fini(&vnis);
	ordered_map_fini(&node_numbers);
}

/* Calls `visit` with the task of each healthy container. */
static void for_each_healthy_task(struct world *w, const struct store *store,
				  void (*visit)(void *arg, const Pb__Task *t), void *arg)
{
	for (int i = 0; i < N_AGENTS; i++) {
		struct ordered_map_iter it = ordered_map_begin(&w->agents[i].host.containers);

		while (ordered_map_next(&it) != NULL) {
			const Pb__Task *t = store_task(store, it.key.first);

			if (t == NULL && host_task_is_running(&w->agents[i].host, it.key.first))
				world_fail(w, "a running container belongs to no task",
					   it.key.first, w->agents[i].node_id);
			if (t != NULL && host_task_is_healthy(&w->agents[i].host, t->id))
				visit(arg, t);
		}
	}
}

struct tally {
	const struct world *world;
	uint64_t service_id, count; /* for count_healthy_tasks */
	uint64_t *by_service;       /* for count_healthy_tasks_by_service */
};

static void count_if_in_service(void *arg, const Pb__Task *t)
{
	struct tally *tally = arg;

	tally->count += t->service_id == tally->service_id;
}

uint64_t count_healthy_tasks(struct world *w, const struct store *store, uint64_t service_id)
{
	struct tally tally = {.service_id = service_id};

	for_each_healthy_task(w, store, count_if_in_service, &tally);
	return tally.count;
}

static void add_to_service_tally(void *arg, const Pb__Task *t)
{
	struct tally *tally = arg;

	for (size_t i = 0; i < tally->world->n_services; i++)
		tally->by_service[i] += tally->world->services[i].id == t->service_id;
}

void count_healthy_tasks_by_service(struct world *w, const struct store *store,
				    uint64_t counts[MAX_SERVICES])
{
	struct tally tally = {.world = w, .by_service = counts};

	memset(counts, 0, MAX_SERVICES * sizeof *counts);
	for_each_healthy_task(w, store, add_to_service_tally, &tally);
}

bool has_failing_image(const struct store *store, const Pb__Service *s)
{
	const Pb__Revision *r = store_revision(store, s->revision_id);

	return r != NULL && is_failing_image(r->task->container->image);
}

/* Once a task has run for PROPAGATION_MS, all nodes must route connections to it. */
static void check_tasks_reachable(struct world *w, const struct store *s)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const Pb__Task *t = (const Pb__Task *)object;
		uint64_t running_since = (uint64_t)(uintptr_t)ordered_map_get(
			&w->running_since, ordered_map_id_key(t->id));

		if (running_since == 0 || !task_counts_as_replica(t) ||
		    w->sim.now_ms < running_since + PROPAGATION_MS)
			continue;
		for (int i = 0; i < N_AGENTS; i++)
			if (!w->agents[i].is_network_stuck &&
			    has_endpoint_visible_to_clients(&w->agents[i], s, t, /* ready */ false))
				world_fail(w, "a node refuses connections to a running task", t->id,
					   w->agents[i].node_id);
	}
}

/*
 * A service may be rolled back from one crashing version to another. The rollback then has to wait
 * while agents restart the containers with ever longer delays, so it may still be unfinished at the
 * end of the run.
 */
static bool rollback_waits_for_restarts(const struct store *store, const Pb__Service *s)
{
	return has_failing_image(store, s) && s->spec->task->restart == NULL &&
	       strcmp(s->spec->task->container->image, IMAGE_UNSTARTABLE) != 0;
}

void check_final_state(struct world *w)
{
	struct manager *leader = find_leader(w);

	if (leader == NULL) {
		world_fail(w, "there is no leader after the faults have ended", 0, 0);
		return;
	}
	check_store(leader);
	check_tasks_reachable(w, leader->store);
	for (int i = 0; i < N_MANAGERS; i++)
		if (w->managers[i].raft.core != NULL && !w->managers[i].is_leader)
			check_allocator_and_scheduler(&w->managers[i]);
	check_secrets_and_configs_at_end(leader);
	stacks_check_final_state(leader);
	check_local_volumes_at_end(leader);
	sidecars_check_final_state(leader);
	slow_starters_check_final_state(leader);
	stops_check_final_state(leader);
	check_special_case_services_at_end(leader);
	for (size_t i = 0; i < SW_COUNT(w->job_ids); i++) {
		const Pb__Service *svc = store_service(leader->store, w->job_ids[i]);
		const char *violation =
			svc != NULL ? sim_job_check_final_state(leader->store, svc, sw_wall_ms())
				    : NULL;

		if (violation != NULL)
			world_fail(w, violation, w->job_ids[i], i);
		if (svc == NULL)
			world_fail(w, "a job has disappeared", w->job_ids[i], i);
	}
	for (size_t i = 0; i < w->n_services; i++) {
		const struct expected_service *expected = &w->services[i];
		const Pb__Service *svc = store_service(leader->store, expected->id);

		if (expected->creation_acked && !expected->outcome_unknown &&
		    !expected->removal_acked && svc == NULL)
			world_fail(w, "an acknowledged service has disappeared", expected->id, i);
		if (expected->removal_acked && svc != NULL)
			world_fail(w, "a removed service is still there", expected->id, i);
		if (svc == NULL)
			continue;
		if (expected->creation_acked && !expected->outcome_unknown &&
		    svc->spec->replicas != expected->replicas)
			world_fail(w, "an acknowledged replica count was lost", expected->replicas,
				   svc->spec->replicas);
		if (svc->n_vips != svc->spec->task->n_networks)
			world_fail(w, "a service lacks a virtual IP", expected->id, svc->n_vips);
		/*
		 * Don't count healthy tasks if the service has a failing image. An update to such
		 * an image is normally rolled back, but not if the service had no tasks at the
		 * time.
		 */
		if (!svc->removing && !has_failing_image(leader->store, svc) &&
		    count_healthy_tasks(w, leader->store, expected->id) != svc->spec->replicas)
			world_fail(w, "the number of running tasks differs from the spec",
				   count_healthy_tasks(w, leader->store, expected->id),
				   svc->spec->replicas);
		if (is_updating_or_gone(svc) && !rollback_waits_for_restarts(leader->store, svc))
			world_fail(w, "an update did not finish", expected->id, i);
	}
}
