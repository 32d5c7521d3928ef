/*
 * Stops, starts, restarts, kills and updates a service under Compose's rules. Its updates also make
 * tasks take over their predecessors' addresses, which check_store requires to be unique.
 *
 * The invariants:
 * - Only a request starts a stopped task, whatever happens to its node.
 * - At the end, the stopped replicas have no process, and all others run.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/completion.h"
#include "proto/compose_rules.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/cluster.h"

#define NAME "stoppable"

enum { N_REPLICAS = 2 };

static const Pb__Service *find_service(const struct store *s)
{
	return (const Pb__Service *)store_find_by_name(s, PB__KIND__KIND_SERVICE, NAME);
}

static void put_new_version(struct world *w, struct control *control, struct store_tx *tx)
{
	Pb__ServiceSpec *spec = msg_new(&pb__service_spec__descriptor);
	Pb__NetworkAttachment *network = msg_new(&pb__network_attachment__descriptor);
	int change;

	msg_set_str(&spec->name, NAME);
	msg_kv_set(&spec->labels, &spec->n_labels, RULES_LABEL, RULES_COMPOSE);
	spec->replicas = N_REPLICAS;
	spec->task = msg_new(&pb__task_spec__descriptor);
	spec->task->container = msg_new(&pb__container_spec__descriptor);
	msg_set_str(&spec->task->container->image, "stoppable");
	msg_set_str(&network->name, NETWORK_NAME);
	msg_add(&spec->task->networks, &spec->task->n_networks, network);
	spec->task->force_update = w->sim.now_ms;
	spec->update = client_new_update_config();
	if (ctl_resolve_names(tx, spec, NULL) == 0)
		ctl_put_service(control, tx, spec, 0, &change);
	else
		msg_free(&spec->base);
}

void stops_tick(struct world *w, struct manager *leader)
{
	static struct expected_service ignored_outcome;
	struct control control = control_context_of(leader);
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	Pb__ServiceActionRequest request = PB__SERVICE_ACTION_REQUEST__INIT;
	sw_automsg Pb__ServiceActionReply *reply = msg_new(&pb__service_action_reply__descriptor);

	request.ref = (char *)NAME;
	request.action = (Pb__TaskAction)sw_rand_below(&w->sim.rand, 4);
	request.grace_ms = -1;
	if (find_service(leader->store) == NULL || sim_chance(&w->sim, 25))
		put_new_version(w, &control, tx);
	else
		(void)!ctl_tx_for_service_action(&control, tx, &request.base, &reply->base, NULL);
	if (!store_tx_is_empty(tx))
		client_propose(leader, tx, client_on_write_done, &ignored_outcome);
	store_tx_free(tx);
}

void stops_check_change(struct manager *m, const Pb__Task *before, const Pb__Task *after)
{
	/* The node may have begun a start that a later request has replaced. */
	if (before != NULL && task_request_serial(before) > before->request_done + 1)
		return;
	if (before != NULL && task_is_stopped(before) && !task_is_stopped(after) &&
	    after->desired != PB__TASK_STATE__TASK_REMOVE &&
	    task_request_serial(after) == task_request_serial(before))
		world_fail(m->world, "a stop was undone without a request", after->id,
			   after->node_id);
}

void stops_check_final_state(struct manager *m)
{
	const Pb__Service *s = find_service(m->store);

	if (s == NULL)
		return;
	uint64_t n_stopped = store_count_stopped_slots(m->store, s);
	uint64_t n_running = count_healthy_tasks(m->world, m->store, s->id);

	if (s->stopped && n_stopped != N_REPLICAS)
		world_fail(m->world, "a stopped service has a replica that is not", s->id,
			   n_stopped);
	if (n_running + n_stopped != N_REPLICAS)
		world_fail(m->world, "a replica runs although it is stopped, or neither", n_running,
			   n_stopped);
}
