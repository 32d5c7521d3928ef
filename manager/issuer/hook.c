#include "manager/issuer/hook.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/events.h"
#include "proto/msg.h"

const Pb__Service *hook_find_service(const struct issuer_env *env, const struct hook_call *call,
				     struct sw_error *err)
{
	const void *service = store_find_by_name(env->store, PB__KIND__KIND_SERVICE, call->service);

	if (service == NULL)
		sw_fail(err, SW_ENOTFOUND, "the %s, service %s, does not exist", call->what,
			call->service);
	return service;
}

static void bind_to_node(Pb__TaskSpec *task, uint64_t node_id)
{
	if (task->placement == NULL)
		task->placement = msg_new(&pb__placement__descriptor);
	msg_add(&task->placement->constraints, &task->placement->n_constraints,
		sw_asprintf("node.id==%s", sw_id_format(node_id).text));
	msg_free((ProtobufCMessage *)take_ptr(&task->reservations));
	if (sw_streq(task->container->pull_policy, "always"))
		msg_set_str(&task->container->pull_policy, "");
}

int hook_add_job(const struct issuer_env *env, struct store_tx *tx, const struct hook_call *call,
		 uint64_t *ret_id, struct sw_error *err)
{
	sw_automsg Pb__ServiceRunRequest *r = msg_new(&pb__service_run_request__descriptor);
	const Pb__Service *service = hook_find_service(env, call, err);
	Pb__Revision *revision;
	Pb__Service *job;
	int rc;

	if (service == NULL)
		return SW_ENOTFOUND;
	msg_set_str(&r->ref, service->spec->name);
	for (size_t i = 0; i < service->spec->task->container->n_command; i++)
		msg_add_str(&r->command, &r->n_command, service->spec->task->container->command[i]);
	for (const char *const *word = call->words; *word != NULL; word++)
		msg_add_str(&r->command, &r->n_command, *word);
	rc = control_add_one_off(env->control, tx, r, ret_id, err);
	if (rc != 0 || call->node_id == 0)
		return rc;
	job = store_tx_edit(tx, PB__KIND__KIND_SERVICE, *ret_id);
	revision = store_tx_edit(tx, PB__KIND__KIND_REVISION, job->revision_id);
	bind_to_node(job->spec->task, call->node_id);
	bind_to_node(revision->task, call->node_id);
	return 0;
}

void hook_propose(const struct issuer_env *env, struct store_tx *tx,
		  void (*cb)(void *arg, int rc, const struct sw_error *err), void *arg)
{
	events_record_changes(tx, env->proposer.rand);
	env->proposer.propose(env->proposer.arg, tx, cb, arg);
}
