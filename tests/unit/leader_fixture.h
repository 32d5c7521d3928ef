/*
 * A fixture (struct world) that runs the leader's logic with simulated agents, in virtual time and
 * without Raft or I/O. Each pass (one round of the leader's loop) produces a transaction, which is
 * committed immediately. Each agent advances its tasks by one state per tick, and the fields of
 * struct world control how tasks misbehave.
 */
#pragma once

#include "base/id.h"
#include "base/mem.h"
#include "manager/leader/leader.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { N_NODES = 3 };
enum { ALL_NODES = 0, NO_NETWORK = 0 }; /* special values for a node ID and a network ID */

struct world {
	struct store *store;
	struct leader *leader;
	struct sw_rand rand;
	uint64_t log_index;               /* the index of the last committed entry */
	uint64_t now_ms;                  /* monotonic time; see also wall_ms */
	bool node_is_silent[N_NODES + 1]; /* indexed by node ID, from 1 to N_NODES */
	const char *failing_image;        /* tasks with this image fail to start */
	bool fails_while_preparing;       /* those tasks fail earlier, while preparing */
	const char *hanging_image;        /* tasks with this image hang while preparing */
	const char *short_lived_image;    /* tasks with this image end after `short_lifetime_ms` */
	uint64_t short_lifetime_ms;
	size_t max_objects_per_pass; /* how many objects a pass may change; 0 means no limit */
	bool short_lived_tasks_fail; /* short-lived tasks end with an error */
	bool tasks_never_stop;       /* tasks ignore requests to stop */
	bool tasks_are_restarting;   /* running tasks are reported as waiting for a restart */
};

static inline int64_t wall_ms(const struct world *w)
{
	return (int64_t)w->now_ms + 1000000;
}

/* Commits and frees `tx`. */
static inline int commit(struct world *w, struct store_tx *tx)
{
	struct sw_error err = {0};
	uint8_t *entry;
	size_t n = store_tx_pack(tx, &entry);
	int rc = store_apply(w->store, ++w->log_index, entry, n, &err);

	free(entry);
	store_tx_free(tx);
	return rc;
}

static inline void add_node(struct world *w, struct store_tx *tx, uint64_t id)
{
	Pb__Node *n = sw_new(Pb__Node);

	pb__node__init(n);
	n->id = id;
	n->state = PB__NODE_STATE__NODE_READY;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	(void)w;
}

static inline struct world *world_new(void)
{
	struct world *w = sw_new(struct world);
	struct store_tx *tx;
	Pb__Cluster *c = sw_new(Pb__Cluster);

	w->store = store_new();
	w->leader = leader_new(w->store, 1);
	sw_rand_init(&w->rand, 2);
	tx = store_tx_new(w->store, wall_ms(w));
	pb__cluster__init(c);
	c->id = 1;
	c->format_version = newest_supported_format;
	cluster_set_defaults(c);
	msg_add_str(&c->address_pools, &c->n_address_pools, "10.0.0.0/8");
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	for (uint64_t id = 1; id <= N_NODES; id++)
		add_node(w, tx, id);
	assert_int_equal(commit(w, tx), 0);
	leader_begin_term(w->leader, w->now_ms);
	return w;
}

static inline void world_free(struct world *w)
{
	leader_free(w->leader);
	store_free(w->store);
	free(w);
}

/* Returns the next state that an agent reports for this task. */
static inline Pb__TaskState next_state(const struct world *w, const Pb__Task *t)
{
	static const Pb__TaskState progression[] = {
		PB__TASK_STATE__TASK_ACCEPTED, PB__TASK_STATE__TASK_PREPARING,
		PB__TASK_STATE__TASK_READY,    PB__TASK_STATE__TASK_STARTING,
		PB__TASK_STATE__TASK_RUNNING,
	};
	const Pb__Revision *r = store_revision(w->store, t->revision_id);

	if (t->desired > PB__TASK_STATE__TASK_RUNNING)
		return w->tasks_never_stop ? t->state : PB__TASK_STATE__TASK_SHUTDOWN;
	if (w->failing_image != NULL && w->fails_while_preparing &&
	    t->state == PB__TASK_STATE__TASK_PREPARING &&
	    strcmp(r->task->container->image, w->failing_image) == 0)
		return PB__TASK_STATE__TASK_REJECTED;
	if (w->failing_image != NULL && t->state == PB__TASK_STATE__TASK_STARTING &&
	    strcmp(r->task->container->image, w->failing_image) == 0)
		return PB__TASK_STATE__TASK_FAILED;
	if (w->hanging_image != NULL && t->state == PB__TASK_STATE__TASK_PREPARING &&
	    strcmp(r->task->container->image, w->hanging_image) == 0)
		return t->state;
	if (w->short_lived_image != NULL && t->state == PB__TASK_STATE__TASK_RUNNING &&
	    strcmp(r->task->container->image, w->short_lived_image) == 0 &&
	    wall_ms(w) >= t->running_ms + (int64_t)w->short_lifetime_ms)
		return w->short_lived_tasks_fail ? PB__TASK_STATE__TASK_FAILED
						 : PB__TASK_STATE__TASK_COMPLETE;
	for (size_t i = 0; i < SW_COUNT(progression); i++)
		if (progression[i] > t->state && progression[i] <= t->desired)
			return progression[i];
	return t->state;
}

static inline void agents_tick(struct world *w)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const Pb__Task *t = (const Pb__Task *)object;
		Pb__TaskStatus s = PB__TASK_STATUS__INIT;

		if (t->node_id == 0 || w->node_is_silent[t->node_id] ||
		    t->state < PB__TASK_STATE__TASK_ASSIGNED || task_has_ended(t))
			continue;
		s.task_id = t->id;
		s.state = next_state(w, t);
		s.restarting = w->tasks_are_restarting && s.state == PB__TASK_STATE__TASK_RUNNING;
		leader_record_status(w->leader, t->node_id, &s);
	}
	for (uint64_t id = 1; id <= N_NODES; id++)
		if (!w->node_is_silent[id])
			leader_record_heartbeat(w->leader, id, w->now_ms);
}

static inline void assert_addresses_unique(struct world *w)
{
	struct store_iter it = {0};
	struct ordered_map addresses = {0};

	for (const struct store_object *object;
	     (object = store_next(w->store, PB__KIND__KIND_TASK, &it)) != NULL;) {
		const Pb__Task *t = (const Pb__Task *)object;

		for (size_t i = 0; i < t->n_networks && !task_has_ended(t); i++)
			assert_null(ordered_map_set(&addresses,
						    ordered_map_pair_key(t->networks[i]->network_id,
									 t->networks[i]->address),
						    w));
	}
	ordered_map_fini(&addresses);
}

/* Runs the agents and the leader for `ms`, in ticks of 10 ms. */
static inline void run_for_ms(struct world *w, uint64_t ms)
{
	for (uint64_t end_ms = w->now_ms + ms; w->now_ms < end_ms; w->now_ms += 10) {
		struct store_tx *tx;

		agents_tick(w);
		while ((tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms)) != NULL) {
			if (w->max_objects_per_pass != 0 &&
			    store_tx_change_count(tx) > w->max_objects_per_pass) {
				store_tx_free(tx);
				leader_finish_pass(w->leader, SW_ETOOBIG);
				break;
			}
			int rc = commit(w, tx);

			leader_finish_pass(w->leader, rc);
			assert_int_equal(rc, 0);
			assert_addresses_unique(w);
		}
	}
}

static inline Pb__Revision *new_revision(struct world *w, uint64_t service_id, const char *image)
{
	Pb__Revision *r = sw_new(Pb__Revision);

	pb__revision__init(r);
	r->id = sw_id_new(&w->rand);
	r->service_id = service_id;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	r->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(r->task->container);
	msg_set_str(&r->task->container->image, image);
	return r;
}

/* Creates the service "web" with the image "v1", and returns its ID. `network_id` may be 0. */
static inline uint64_t new_service(struct world *w, Pb__ServiceMode mode, uint64_t replicas,
				   uint64_t network_id)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r;

	pb__service__init(s);
	s->id = sw_id_new(&w->rand);
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, "web");
	s->spec->mode = mode;
	s->spec->replicas = replicas;
	r = new_revision(w, s->id, "v1");
	if (network_id != 0) {
		Pb__NetworkAttachment *attachment = sw_new(Pb__NetworkAttachment);

		pb__network_attachment__init(attachment);
		attachment->network_id = network_id;
		msg_add(&r->task->networks, &r->task->n_networks, attachment);
	}
	s->revision_id = r->id;
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	uint64_t id = s->id;
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	assert_int_equal(commit(w, tx), 0);
	return id;
}

static inline uint64_t web_service_id(struct world *w)
{
	return store_find_by_name(w->store, PB__KIND__KIND_SERVICE, "web")->id;
}

/*
 * Counts the tasks of "web" that are in `state` and have not been asked to stop. A `node_id` of 0
 * matches any node, and a NULL `image` matches any image.
 */
static inline size_t count_tasks(struct world *w, uint64_t node_id, const char *image,
				 Pb__TaskState state)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(w->store, web_service_id(w), &it)) != NULL;)
		n += (node_id == 0 || t->node_id == node_id) && t->state == state &&
		     t->desired <= PB__TASK_STATE__TASK_RUNNING &&
		     (image == NULL ||
		      strcmp(store_revision(w->store, t->revision_id)->task->container->image,
			     image) == 0);
	return n;
}

static inline size_t count_running(struct world *w, uint64_t node_id)
{
	return count_tasks(w, node_id, NULL, PB__TASK_STATE__TASK_RUNNING);
}

/* Begins a transaction (*ret_tx), and returns the transaction's editable copy of "web". */
static inline Pb__Service *edit_service(struct world *w, struct store_tx **ret_tx)
{
	*ret_tx = store_tx_new(w->store, wall_ms(w));
	return store_tx_edit(*ret_tx, PB__KIND__KIND_SERVICE, web_service_id(w));
}

/** Sets the node's available resources. */
static inline void set_resources(struct store_tx *tx, uint64_t node_id, uint64_t memory,
				 uint64_t nano_cpus)
{
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, node_id);

	if (n->description != NULL)
		msg_free(&n->description->base);
	n->description = sw_new(Pb__NodeDescription);
	pb__node_description__init(n->description);
	n->description->resources = sw_new(Pb__Resources);
	pb__resources__init(n->description->resources);
	n->description->resources->memory = memory;
	n->description->resources->nano_cpus = nano_cpus;
}

/**
 * Sets the resources that each task of "web" reserves, and returns the edited task spec. Call this
 * before the service has tasks.
 */
static inline Pb__TaskSpec *set_reservations(struct world *w, struct store_tx *tx, uint64_t memory,
					     uint64_t nano_cpus)
{
	Pb__Revision *r = store_tx_edit(tx, PB__KIND__KIND_REVISION,
					store_service(w->store, web_service_id(w))->revision_id);

	r->task->reservations = sw_new(Pb__Resources);
	pb__resources__init(r->task->reservations);
	r->task->reservations->memory = memory;
	r->task->reservations->nano_cpus = nano_cpus;
	return r->task;
}

static inline void scale_web(struct world *w, uint64_t replicas)
{
	struct store_tx *tx;

	edit_service(w, &tx)->spec->replicas = replicas;
	assert_int_equal(commit(w, tx), 0);
}

static inline void begin_update(struct world *w, const char *image, uint64_t parallelism,
				Pb__UpdateOrder order, Pb__FailureAction failure_action)
{
	struct store_tx *tx;
	Pb__Service *s = edit_service(w, &tx);
	Pb__Revision *r = new_revision(w, s->id, image);

	msg_free(s->prev_spec != NULL ? &s->prev_spec->base : NULL);
	s->prev_spec = msg_clone_of(Pb__ServiceSpec, s->spec);
	s->prev_revision_id = s->revision_id;
	s->revision_id = r->id;
	if (s->update == NULL) {
		s->update = sw_new(Pb__UpdateStatus);
		pb__update_status__init(s->update);
	}
	s->update->state = PB__UPDATE_STATE__UPDATE_RUNNING;
	s->update->started_ms = wall_ms(w);
	if (s->spec->update == NULL) {
		s->spec->update = sw_new(Pb__UpdateConfig);
		pb__update_config__init(s->spec->update);
	}
	s->spec->update->parallelism = parallelism;
	s->spec->update->order = order;
	s->spec->update->failure_action = failure_action;
	s->spec->update->_monitor_case = PB__UPDATE_CONFIG___MONITOR_MONITOR_MS;
	s->spec->update->monitor_ms = 500;
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	assert_int_equal(commit(w, tx), 0);
}

static inline const Pb__Task *first_task(struct world *w)
{
	struct store_iter it = {0};

	return store_next_service_task(w->store, web_service_id(w), &it);
}

/*
 * Runs the leader's loop and commits its transactions until nothing is left to do. Meanwhile, the
 * clock stands still and the agents send no reports.
 */
static inline void run_passes_until_idle(struct world *w)
{
	do {
		struct store_tx *tx = leader_compute_pass(w->leader, wall_ms(w), w->now_ms);

		if (tx != NULL)
			leader_finish_pass(w->leader, commit(w, tx));
	} while (leader_has_work(w->leader));
}

static inline uint64_t ms_until_next_pass(const struct world *w)
{
	return leader_ms_until_next_pass(w->leader, wall_ms(w), w->now_ms);
}
