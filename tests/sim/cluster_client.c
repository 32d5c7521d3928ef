/* Sends random requests as operators would, and records what their effects should be. */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/sim/cluster.h"

#include <stdio.h>
#include <string.h>

/*
 * Records in `arg`, a struct expected_service, whether the service was created. Callers that don't
 * need the outcome of their write pass a dummy struct.
 */
void client_on_write_done(void *arg, int rc)
{
	struct expected_service *s = arg;

	if (rc == 0)
		s->creation_acked = true;
	else if (rc == SW_EUNKNOWN)
		s->outcome_unknown = true;
}

struct write { /* an operator's write in progress */
	struct manager *manager;
	void (*done)(void *arg, int rc);
	void *arg;
	bool is_exclusive;
};

static void write_on_done(void *arg, int rc)
{
	struct write *write = arg;

	write->manager->n_writes--;
	if (write->is_exclusive)
		write->manager->has_exclusive_write = false;
	write->done(write->arg, rc);
	free(write);
}

/*
 * Proposes an operator's write. An exclusive write must not overlap with any other write. If writes
 * would overlap, the real API (manager/control/writes.c) delays the new one, but this function
 * refuses it and returns false.
 */
bool client_propose(struct manager *m, const struct store_tx *tx, void (*done)(void *arg, int rc),
		    void *arg)
{
	bool is_exclusive = ctl_write_is_exclusive(tx);
	struct write *write;

	if (store_tx_is_empty(tx)) {
		done(arg, 0);
		return true;
	}
	if (m->has_exclusive_write || (is_exclusive && m->n_writes > 0))
		return false;
	write = sw_new(struct write);
	*write = (struct write){
		.manager = m, .done = done, .arg = arg, .is_exclusive = is_exclusive};
	if (!manager_propose(m, tx, write_on_done, write)) {
		free(write);
		return false;
	}
	m->n_writes++;
	m->has_exclusive_write = is_exclusive;
	return true;
}

struct control control_context_of(struct manager *m)
{
	return (struct control){.env = {.store = m->store,
					.leader = m->leader_logic,
					.proposer = {.rand = &m->world->sim.rand}}};
}

Pb__UpdateConfig *client_new_update_config(void)
{
	Pb__UpdateConfig *u = sw_new(Pb__UpdateConfig);

	pb__update_config__init(u);
	u->parallelism = 1;
	u->failure_action = PB__FAILURE_ACTION__FAILURE_CONTINUE;
	return u;
}

/*
 * Returns a restart policy with a time window. Only managers can enforce a window, so a task with
 * this policy is replaced by the managers, not restarted by its agent (agent/task/restart.c).
 */
static Pb__RestartPolicy *new_windowed_restart_policy(void)
{
	Pb__RestartPolicy *p = sw_new(Pb__RestartPolicy);

	pb__restart_policy__init(p);
	p->max_attempts = 1000;
	p->window_ms = 1000;
	return p;
}

static Pb__ServiceSpec *new_spec(struct world *w, const struct expected_service *s)
{
	Pb__ServiceSpec *spec = sw_new(Pb__ServiceSpec);

	pb__service_spec__init(spec);
	msg_set_str(&spec->name, s->name);
	spec->replicas = s->replicas;
	spec->rebalance = sim_chance(&w->sim, 30) ? PB__REBALANCE__REBALANCE_ON_JOIN
						  : PB__REBALANCE__REBALANCE_NEVER;
	spec->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(spec->task);
	spec->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(spec->task->container);
	attach_to_network(spec->task, NETWORK_NAME, 0);
	if (sim_chance(&w->sim, 30))
		attach_to_network(spec->task, SECOND_NETWORK_NAME, 0);
	if (sim_chance(&w->sim, 80)) {
		spec->task->reservations = sw_new(Pb__Resources);
		pb__resources__init(spec->task->reservations);
		spec->task->reservations->memory = 1 + sw_rand_below(&w->sim.rand, MAX_TASK_MEMORY);
	}
	if (sim_chance(&w->sim, 40))
		spec->task->restart = new_windowed_restart_policy();
	add_secret_and_config_refs(w, spec->task->container);
	spec->update = client_new_update_config();
	spec->rollback = client_new_update_config();
	return spec;
}

/*
 * Stores the service as the API would: replaces names with IDs, and creates a revision if the spec
 * needs one.
 */
static void put_service(struct manager *m, struct store_tx *tx, Pb__ServiceSpec *owned_spec)
{
	struct control c = control_context_of(m);
	struct sw_error err;
	int unused_result;

	if (ctl_resolve_names(tx, owned_spec, &err) != 0) {
		world_fail(m->world, err.msg, 0, 0);
		msg_free(&owned_spec->base);
		return;
	}
	ctl_put_service(&c, tx, owned_spec, 0, &unused_result);
}

/* Creates a network for the service in the same write, as deploying a stack does. */
static void add_dedicated_network(struct store_tx *tx, const struct expected_service *s,
				  Pb__ServiceSpec *spec, uint64_t network_id)
{
	Pb__Network *network = sw_new(Pb__Network);

	pb__network__init(network);
	network->id = network_id;
	network->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(network->spec);
	msg_set_str(&network->spec->name, s->name);
	store_tx_create(tx, PB__KIND__KIND_NETWORK, network);
	msg_set_str(&spec->task->networks[0]->name, s->name);
}

static void create_service(struct world *w, struct manager *leader)
{
	struct expected_service *s = &w->services[w->n_services++];
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	Pb__ServiceSpec *spec;

	snprintf(s->name, sizeof s->name, "s%zu", w->n_services);
	s->replicas = 1 + sw_rand_below(&w->sim.rand, 12);
	spec = new_spec(w, s);
	if (sim_chance(&w->sim, 50))
		add_dedicated_network(tx, s, spec, sw_id_new(&w->sim.rand));
	put_service(leader, tx, spec);
	if (w->failure[0] == 0 &&
	    ctl_find_by_name(tx, PB__KIND__KIND_SERVICE, s->name, &s->id) != 0)
		world_fail(w, "a service was not created", w->n_services, 0);
	if (!client_propose(leader, tx, client_on_write_done, s))
		w->n_services--;
	store_tx_free(tx);
}

struct change { /* a pending write that updates, scales or removes a service */
	struct expected_service *service;
	uint64_t replicas;
	bool is_removal;
};

static void change_on_done(void *arg, int rc)
{
	struct change *c = arg;

	if (rc == 0 && !c->is_removal)
		c->service->replicas = c->replicas;
	if (rc == 0 && c->is_removal)
		c->service->removal_acked = true;
	c->service->outcome_unknown |= rc == SW_EUNKNOWN;
	free(c);
}

bool is_failing_image(const char *image)
{
	return strcmp(image, IMAGE_UNSTARTABLE) == 0 || strcmp(image, IMAGE_UNHEALTHY) == 0 ||
	       strcmp(image, IMAGE_CRASHING) == 0;
}

const char *random_image(struct world *w)
{
	static const char *const failing[] = {IMAGE_UNSTARTABLE, IMAGE_UNHEALTHY, IMAGE_CRASHING};

	if (!w->faults_ended && sim_chance(&w->sim, 30))
		return failing[sw_rand_below(&w->sim.rand, SW_COUNT(failing))];
	return sim_chance(&w->sim, 30) ? IMAGE_WITH_HEALTH_CHECK : "";
}

void begin_update(struct manager *m, struct store_tx *tx, uint64_t service_id, const char *image)
{
	const Pb__Service *service = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_id);
	Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, service->spec);
	Pb__ContainerSpec *c = spec->task->container;
	struct sim *sim = &m->world->sim;

	msg_set_str(&c->image, image);
	/* A random hostname makes this a new version even if the image is unchanged. */
	msg_set_str(&c->hostname, sw_id_format(sw_id_new(&sim->rand)).text);
	spec->update->parallelism = sw_rand_below(&sim->rand, 3);
	spec->update->order =
		sim_chance(sim, 50) ? PB__UPDATE_ORDER__START_FIRST : PB__UPDATE_ORDER__STOP_FIRST;
	spec->update->failure_action = is_failing_image(image)
					       ? PB__FAILURE_ACTION__FAILURE_ROLLBACK
					       : PB__FAILURE_ACTION__FAILURE_CONTINUE;
	put_service(m, tx, spec);
}

static void scale_service(struct manager *m, struct store_tx *tx, const Pb__Service *s,
			  uint64_t replicas)
{
	Pb__ServiceSpec *spec = msg_clone_of(Pb__ServiceSpec, s->spec);

	spec->replicas = replicas;
	put_service(m, tx, spec);
}

static void change_service(struct world *w, struct manager *leader)
{
	struct expected_service *s = &w->services[sw_rand_below(&w->sim.rand, w->n_services)];
	const Pb__Service *old = store_service(leader->store, s->id);
	struct store_tx *tx;
	struct change *c;

	if (old == NULL || old->removing)
		return;
	tx = store_tx_new(leader->store, sw_wall_ms());
	c = sw_new(struct change);
	*c = (struct change){.service = s, .replicas = old->spec->replicas};
	switch (sw_rand_below(&w->sim.rand, 5)) {
	case 0:
		((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, s->id))->removing = true;
		c->is_removal = true;
		break;
	case 1:
	case 2:
		begin_update(leader, tx, s->id, random_image(w));
		break;
	default:
		c->replicas = sw_rand_below(&w->sim.rand, 12);
		scale_service(leader, tx, old, c->replicas);
	}
	if (!client_propose(leader, tx, change_on_done, c))
		free(c);
	store_tx_free(tx);
}

static void randomize_availability(struct world *w, struct manager *leader)
{
	uint64_t node_id = w->agents[sw_rand_below(&w->sim.rand, N_AGENTS)].node_id;
	static struct expected_service ignored_outcome;
	struct store_tx *tx;
	Pb__Node *node;

	if (store_node(leader->store, node_id) == NULL)
		return;
	tx = store_tx_new(leader->store, sw_wall_ms());
	node = store_tx_edit(tx, PB__KIND__KIND_NODE, node_id);
	node->spec->availability =
		sim_chance(&w->sim, 60) ? PB__AVAILABILITY__ACTIVE : PB__AVAILABILITY__DRAIN;
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

/* Creates a network that nothing uses. Its VXLAN ID (VNI) must still be unique. */
static void create_network(struct world *w, struct manager *leader)
{
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	Pb__Network *network = sw_new(Pb__Network);
	static struct expected_service ignored_outcome;

	pb__network__init(network);
	network->id = sw_id_new(&w->sim.rand);
	network->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(network->spec);
	network->spec->name = sw_asprintf("more%llu", (unsigned long long)++w->n_extra_networks);
	store_tx_create(tx, PB__KIND__KIND_NETWORK, network);
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

void client_suspend_schedule(struct world *w, struct manager *leader, bool suspend)
{
	const Pb__Service *s = store_service(leader->store, w->job_ids[1]); /* the scheduled job */
	static struct expected_service ignored_outcome;
	Pb__ServiceSpec *spec;
	struct store_tx *tx;

	if (s == NULL)
		return;
	tx = store_tx_new(leader->store, sw_wall_ms());
	spec = msg_clone_of(Pb__ServiceSpec, s->spec);
	spec->schedule->suspend = suspend;
	put_service(leader, tx, spec);
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

void client_tick(struct world *w)
{
	struct manager *leader = find_leader(w);

	if (leader == NULL || store_cluster(leader->store) == NULL || w->faults_ended)
		return;
	if (sw_rand_below(&w->sim.rand, 200) == 0)
		stacks_tick(w, leader);
	if (sw_rand_below(&w->sim.rand, 300) == 0)
		replace_random_node_if_down(w, leader);
	if (sw_rand_below(&w->sim.rand, 2000) == 0)
		create_network(w, leader);
	if (sw_rand_below(&w->sim.rand, 1000) == 0)
		change_registry_credentials(w, leader);
	if (sw_rand_below(&w->sim.rand, 500) == 0)
		update_stateful_service(w, leader);
	if (sw_rand_below(&w->sim.rand, 1500) == 0)
		sidecars_tick(w, leader);
	if (sw_rand_below(&w->sim.rand, 1000) == 0)
		slow_starters_tick(w, leader);
	if (sw_rand_below(&w->sim.rand, 300) == 0)
		stops_tick(w, leader);
	if (sw_rand_below(&w->sim.rand, 300) != 0)
		return;
	if (w->n_services < MAX_SERVICES && sim_chance(&w->sim, 40))
		create_service(w, leader);
	else if (w->n_services > 0 && sim_chance(&w->sim, 70))
		change_service(w, leader);
	else if (sim_chance(&w->sim, 20))
		client_suspend_schedule(w, leader, sim_chance(&w->sim, 50));
	else if (sim_chance(&w->sim, 60))
		rewrite_secret_or_config(leader, &w->files[sw_rand_below(&w->sim.rand, N_FILES)]);
	else
		randomize_availability(w, leader);
}
