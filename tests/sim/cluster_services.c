/*
 * Creates and checks three services, each of which tests a different feature:
 *
 *	"global"     runs on every node, and uses the second of the cluster's two networks
 *	"device"     needs one device per task (each node has one device), and uses an image
 *	             from a registry that requires credentials
 *	"dependent"  depends on "device", is spread across zones, and uses both networks
 *
 * The invariants:
 * - No device is assigned twice.
 * - No task of "dependent" is created until all tasks of "device" have been started.
 * - At the end, each service runs wherever it can, and every node that pulls from the registry has
 *   the newest credentials.
 */
#include "base/mem.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

#include <stdio.h>
#include <string.h>

#define REGISTRY_HOST "reg:5000"

enum { DEVICE_REPLICAS = 5, DEPENDENT_REPLICAS = 3, REGISTRY_ID = 79 };

static Pb__ServiceSpec *new_spec(const char *name, uint64_t replicas)
{
	Pb__ServiceSpec *s = sw_new(Pb__ServiceSpec);

	pb__service_spec__init(s);
	msg_set_str(&s->name, name);
	s->replicas = replicas;
	s->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(s->task);
	s->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(s->task->container);
	s->update = client_new_update_config();
	return s;
}

void attach_to_network(Pb__TaskSpec *t, const char *name, uint64_t id)
{
	Pb__NetworkAttachment *attachment = sw_new(Pb__NetworkAttachment);

	pb__network_attachment__init(attachment);
	msg_set_str(&attachment->name, name);
	attachment->network_id = id;
	msg_add(&t->networks, &t->n_networks, attachment);
}

void create_special_case_services(struct world *w, struct store_tx *tx, struct control *c)
{
	Pb__ServiceSpec *global = new_spec("global", 0),
			*device = new_spec("device", DEVICE_REPLICAS);
	Pb__ServiceSpec *dependent = new_spec("dependent", DEPENDENT_REPLICAS);
	Pb__GenericResource *one_device = sw_new(Pb__GenericResource);
	Pb__Dependency *dependency = sw_new(Pb__Dependency);

	global->mode = PB__SERVICE_MODE__GLOBAL;
	attach_to_network(global->task, SECOND_NETWORK_NAME, SECOND_NETWORK_ID);
	w->global_service_id = ctl_create_service(c, tx, global, 0);

	msg_set_str(&device->task->container->image, REGISTRY_HOST "/device");
	device->task->reservations = sw_new(Pb__Resources);
	pb__resources__init(device->task->reservations);
	pb__generic_resource__init(one_device);
	msg_set_str(&one_device->kind, DEVICE_KIND);
	one_device->amount = 1;
	msg_add(&device->task->reservations->generic, &device->task->reservations->n_generic,
		one_device);
	w->device_service_id = ctl_create_service(c, tx, device, 0);

	dependent->task->placement = sw_new(Pb__Placement);
	pb__placement__init(dependent->task->placement);
	msg_add_str(&dependent->task->placement->spread, &dependent->task->placement->n_spread,
		    "node.labels.zone");
	pb__dependency__init(dependency);
	msg_set_str(&dependency->service, "device");
	msg_add(&dependent->depends_on, &dependent->n_depends_on, dependency);
	attach_to_network(dependent->task, NETWORK_NAME, NETWORK_ID);
	attach_to_network(dependent->task, SECOND_NETWORK_NAME, SECOND_NETWORK_ID);
	w->dependent_service_id = ctl_create_service(c, tx, dependent, 0);
}

void change_registry_credentials(struct world *w, struct manager *leader)
{
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	static struct expected_service ignored_outcome;
	Pb__Registry *r;
	char auth[24];

	if (store_registry(leader->store, REGISTRY_ID) != NULL) {
		r = store_tx_edit(tx, PB__KIND__KIND_REGISTRY, REGISTRY_ID);
	} else {
		r = sw_new(Pb__Registry);
		pb__registry__init(r);
		r->id = REGISTRY_ID;
		r->spec = sw_new(Pb__RegistrySpec);
		pb__registry_spec__init(r->spec);
		msg_set_str(&r->spec->name, REGISTRY_HOST);
		store_tx_create(tx, PB__KIND__KIND_REGISTRY, r);
	}
	snprintf(auth, sizeof auth, "%llu", (unsigned long long)++w->n_credential_changes);
	msg_set_str(&r->spec->auth, auth);
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

void record_received_credentials(struct agent *a, const Pb__Assignments *assignments)
{
	for (size_t i = 0; i < assignments->n_registries; i++)
		a->credentials_version =
			assignments->registries[i]->spec != NULL
				? strtoull(assignments->registries[i]->spec->auth, NULL, 10)
				: 0;
}

void check_pull_credentials(void *arg, const char *image, const char *auth)
{
	const struct agent *a = arg;

	if (strncmp(image, REGISTRY_HOST, strlen(REGISTRY_HOST)) == 0 &&
	    (auth != NULL ? strtoull(auth, NULL, 10) : 0) != a->credentials_version)
		world_fail(a->world, "a pull did not use the node's latest credentials", a->node_id,
			   a->credentials_version);
}

/* Every node that runs a task of "device" must have the registry's newest credentials. */
static void check_nodes_have_newest_credentials(struct manager *m)
{
	const Pb__Registry *r = store_registry(m->store, REGISTRY_ID);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     r != NULL &&
	     (t = store_next_service_task(m->store, m->world->device_service_id, &it)) != NULL;) {
		const struct agent *a = find_agent_by_node_id(m->world, t->node_id);

		if (t->state == PB__TASK_STATE__TASK_RUNNING && task_counts_as_replica(t) &&
		    a != NULL && a->credentials_version != strtoull(r->spec->auth, NULL, 10))
			world_fail(m->world, "a node lacks the registry's newest credentials",
				   a->node_id, a->credentials_version);
	}
}

void check_dependency_order(struct manager *m, const Pb__Task *before, const Pb__Task *after)
{
	struct world *w = m->world;
	const Pb__Service *s = store_service(m->store, after->service_id);

	if (after->service_id == w->device_service_id &&
	    after->state >= PB__TASK_STATE__TASK_STARTING &&
	    after->state <= PB__TASK_STATE__TASK_COMPLETE)
		w->started_device_slots |= 1U << after->slot;
	if (after->service_id != w->dependent_service_id || before != NULL)
		return;
	if (s == NULL || !s->dependencies_met)
		world_fail(w, "a task was created while its service was waiting for a dependency",
			   after->id, 0);
	for (unsigned slot = 1; slot <= DEVICE_REPLICAS; slot++)
		if ((w->started_device_slots >> slot & 1) == 0)
			world_fail(w, "a task was created before its dependency had started",
				   after->id, slot);
}

void check_device_assignments(struct manager *m, const Pb__Node *n)
{
	struct store_iter it = {0};
	uint64_t n_devices_used = 0;

	for (const Pb__Task *t; (t = store_next_node_task(m->store, n->id, &it)) != NULL;)
		n_devices_used +=
			t->service_id == m->world->device_service_id && task_holds_resources(t);
	if (n_devices_used > 1)
		world_fail(m->world, "a device is assigned twice", n->id, n_devices_used);
}

/* Counts the service's running tasks on one node, or on all nodes if `node_id` is 0. */
static uint64_t count_running_tasks(struct manager *m, uint64_t service_id, uint64_t node_id)
{
	struct store_iter it = {0};
	uint64_t n = 0;

	for (const Pb__Task *t; (t = store_next_service_task(m->store, service_id, &it)) != NULL;)
		n += task_counts_as_replica(t) && t->state == PB__TASK_STATE__TASK_RUNNING &&
		     (node_id == 0 || t->node_id == node_id);
	return n;
}

void check_special_case_services_at_end(struct manager *m)
{
	struct store_iter it = {0};
	struct world *w = m->world;
	const Pb__Service *dependent = store_service(m->store, w->dependent_service_id);
	uint64_t n_eligible_nodes = 0;

	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)object;
		bool is_eligible = n->state == PB__NODE_STATE__NODE_READY &&
				   n->spec->availability == PB__AVAILABILITY__ACTIVE;

		n_eligible_nodes += is_eligible;
		if (count_running_tasks(m, w->global_service_id, n->id) != is_eligible)
			world_fail(w, "a node runs the wrong number of global tasks", n->id,
				   is_eligible);
	}
	/*
	 * Check only that "device" has enough running tasks. It may have more tasks than there are
	 * eligible nodes, because a drained node may keep a task that fits nowhere else.
	 */
	if (count_running_tasks(m, w->device_service_id, 0) <
	    (n_eligible_nodes < DEVICE_REPLICAS ? n_eligible_nodes : DEVICE_REPLICAS))
		world_fail(w, "a device is free while a task waits for one",
			   count_running_tasks(m, w->device_service_id, 0), n_eligible_nodes);
	check_nodes_have_newest_credentials(m);
	if (dependent == NULL ||
	    (n_eligible_nodes >= DEVICE_REPLICAS && !dependent->dependencies_met) ||
	    (dependent->dependencies_met &&
	     count_running_tasks(m, w->dependent_service_id, 0) != DEPENDENT_REPLICAS))
		world_fail(w, "a service is still waiting although its dependency is met",
			   w->dependent_service_id,
			   count_running_tasks(m, w->dependent_service_id, 0));
}
