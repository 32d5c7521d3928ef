/*
 * Creates, updates and checks two services under Compose's rules: a database whose import outlasts
 * its health check and its progress deadline, and a server whose check never passes.
 *
 * The invariants:
 * - An automatic rollback does not stop a database that is importing.
 * - At the end, no task of the server has failed, and every node sends connections to its tasks.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/leader/propagation.h"
#include "proto/compose_rules.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "tests/sim/cluster.h"

#define DATABASE "importer"
#define SERVER   "wrong-check"

enum { PROGRESS_TIMEOUT_MS = 4000 };

static Pb__ServiceSpec *new_spec(const char *name, const char *image)
{
	Pb__ServiceSpec *spec = msg_new(&pb__service_spec__descriptor);

	msg_set_str(&spec->name, name);
	msg_kv_set(&spec->labels, &spec->n_labels, RULES_LABEL, RULES_COMPOSE);
	spec->replicas = 2;
	spec->task = msg_new(&pb__task_spec__descriptor);
	spec->task->container = msg_new(&pb__container_spec__descriptor);
	msg_set_str(&spec->task->container->image, image);
	spec->update = client_new_update_config();
	return spec;
}

static Pb__ServiceSpec *new_database_spec(uint64_t version)
{
	Pb__ServiceSpec *spec = new_spec(DATABASE, IMAGE_IMPORTING);
	Pb__Mount *mount = msg_new(&pb__mount__descriptor);

	mount->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
	msg_set_str(&mount->source, DATABASE "-{{.Task.Slot}}");
	msg_set_str(&mount->target, "/data");
	msg_add(&spec->task->container->mounts, &spec->task->container->n_mounts, mount);
	spec->task->force_update = version;
	spec->update->parallelism = 2; /* so that one slot can fail while the other imports */
	spec->update->failure_action = PB__FAILURE_ACTION__FAILURE_ROLLBACK;
	spec->update->_progress_timeout_case =
		PB__UPDATE_CONFIG___PROGRESS_TIMEOUT_PROGRESS_TIMEOUT_MS;
	spec->update->progress_timeout_ms = PROGRESS_TIMEOUT_MS;
	return spec;
}

static Pb__ServiceSpec *new_server_spec(void)
{
	Pb__ServiceSpec *spec = new_spec(SERVER, IMAGE_UNHEALTHY);
	Pb__PortConfig *port = msg_new(&pb__port_config__descriptor);

	port->target = 80;
	msg_add(&spec->ports, &spec->n_ports, port);
	return spec;
}

static uint64_t id_of(const struct store *s, const char *name)
{
	const struct store_object *service = store_find_by_name(s, PB__KIND__KIND_SERVICE, name);

	return service != NULL ? service->id : 0;
}

void slow_starters_tick(struct world *w, struct manager *leader)
{
	static struct expected_service ignored_outcome;
	struct control control = control_context_of(leader);
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	int change;

	ctl_put_service(&control, tx, new_database_spec(w->sim.now_ms), 0, &change);
	if (id_of(leader->store, SERVER) == 0)
		ctl_put_service(&control, tx, new_server_spec(), 0, &change);
	client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

/* Whether nothing about the node can be the reason why one of its tasks is stopped. */
static bool is_untroubled(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY &&
	       n->spec->availability == PB__AVAILABILITY__ACTIVE && !n->description->shutting_down;
}

/* An operator's update may replace the task, even in the pass in which another slot fails it. */
static bool is_replaced_by_update(const struct store *store, const Pb__Service *s,
				  const Pb__Task *t)
{
	struct store_iter it = {0};

	for (const Pb__Task *next; (next = store_next_service_task(store, s->id, &it)) != NULL;)
		if (next->slot == t->slot && next->created_ms > t->created_ms &&
		    next->revision_id != s->revision_id &&
		    next->state == PB__TASK_STATE__TASK_READY &&
		    next->created_ms <= s->update->started_ms &&
		    next->desired <= PB__TASK_STATE__TASK_RUNNING)
			return true;
	return false;
}

void slow_starters_check_change(struct manager *m, const Pb__Task *before, const Pb__Task *after)
{
	const Pb__Service *s = store_service(m->store, after->service_id);

	if (s == NULL || !sw_streq(s->spec->name, DATABASE) || s->update == NULL ||
	    !s->update->automatic || s->update->state < PB__UPDATE_STATE__ROLLBACK_RUNNING ||
	    before == NULL || !task_counts_as_replica(before) ||
	    after->desired <= PB__TASK_STATE__TASK_RUNNING)
		return;
	if (task_awaits_health(after) && !after->moving &&
	    !is_replaced_by_update(m->store, s, after) &&
	    is_untroubled(store_node(m->store, after->node_id)))
		world_fail(m->world, "a rollback stopped an import", after->id, after->node_id);
}

void slow_starters_check_final_state(struct manager *m)
{
	struct world *w = m->world;
	uint64_t id = id_of(m->store, SERVER), n_left_running = 0;
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(m->store, id, &it)) != NULL;) {
		if (sw_skip_prefix(t->message, "unhealthy") != NULL)
			world_fail(w, "a task that was never healthy was stopped", t->id,
				   t->node_id);
		if (!task_counts_as_replica(t) || !task_is_left_unhealthy(t))
			continue;
		n_left_running++;
		for (int i = 0;
		     i < N_AGENTS && sw_wall_ms() >= t->updated_ms + PROPAGATION_TIMEOUT_MS; i++)
			if (!w->agents[i].is_network_stuck &&
			    has_endpoint_visible_to_clients(&w->agents[i], m->store, t,
							    /* ready */ false))
				world_fail(w, "a node refuses connections to a task left running",
					   t->id, w->agents[i].node_id);
	}
	if (id != 0 && n_left_running != 2)
		world_fail(w, "a server with a wrong check is not left running", id,
			   n_left_running);
}
