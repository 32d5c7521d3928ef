#include "manager/control/deploy/old_clients.h"

#include "manager/control/backup/deploy_backup.h"
#include "proto/container/secret_env.h"
#include "proto/deploy/plan.h"
#include "proto/msg.h"

static bool has_secret_variables(const Pb__ServiceSpec *spec)
{
	return spec->task != NULL && spec->task->container != NULL &&
	       secret_env_is_used(spec->task->container);
}

static int check_service(const struct store *s, const Pb__Stack *stack, const Pb__ServiceSpec *spec,
			 struct sw_error *err)
{
	const Pb__Service *deployed =
		(const Pb__Service *)store_find_by_name(s, PB__KIND__KIND_SERVICE, spec->name);

	if (deployed == NULL || deployed->removing || deployed->stack_id != stack->id)
		return 0;
	if (!has_secret_variables(deployed->spec) || has_secret_variables(spec))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "nothing was changed: service %s has secret variables, and this client "
		       "would remove them, because it does not know x-secret-env. Deploy with "
		       "swarmctl 0.5 or later",
		       spec->name);
}

static Pb__VolumePolicy *find_default_policy(Pb__VolumePolicy *const *policies, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (policies[i]->is_default)
			return policies[i];
	return NULL;
}

static void keep_project_backups(const Pb__Stack *stack, Pb__StackSpec *spec)
{
	const Pb__VolumePolicy *policy =
		find_default_policy(stack->volume_policies, stack->n_volume_policies);

	if (policy != NULL &&
	    find_default_policy(spec->volume_policies, spec->n_volume_policies) == NULL)
		msg_add(&spec->volume_policies, &spec->n_volume_policies, msg_clone(&policy->base));
}

/* Such a client refuses a max_pause in x-swarm-backup, so the file can have it only in the other key. */
static void keep_project_standby(const Pb__Stack *stack, Pb__StackSpec *spec)
{
	const Pb__VolumePolicy *old =
		find_default_policy(stack->volume_policies, stack->n_volume_policies);
	Pb__VolumePolicy *new = find_default_policy(spec->volume_policies, spec->n_volume_policies);

	if (old == NULL || old->standby_every_ms == 0 || (new != NULL &&new->standby_every_ms != 0))
		return;
	if (new == NULL) {
		new = msg_new(&pb__volume_policy__descriptor);
		new->is_default = true;
		msg_add(&spec->volume_policies, &spec->n_volume_policies, new);
	}
	new->standby_every_ms = old->standby_every_ms;
	new->max_pause_ms = new->max_pause_ms ?: old->max_pause_ms;
}

int old_client_complete_deploy(const struct store *s, Pb__StackApplyRequest *r,
			       struct sw_error *err)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, r->spec->name);
	bool is_from_old_client = r->intent == NULL && r->risk_terms == NULL;

	if (stack == NULL)
		return 0;
	for (size_t i = 0; is_from_old_client && i < r->spec->n_services; i++)
		if (check_service(s, stack, r->spec->services[i], err) != 0)
			return err->code;
	if (is_from_old_client)
		keep_project_backups(stack, r->spec);
	if (!r->knows_project_standby)
		keep_project_standby(stack, r->spec);
	return 0;
}

void old_client_keep_backup_before_deploy(const struct store *s, Pb__StackApplyRequest *r,
					  Pb__StackApplyReply *reply)
{
	bool knows_key = r->risk_terms != NULL && r->risk_terms->takes_backups;

	if (!knows_key && deploy_backup_keep_key(s, r->spec))
		plan_warn_about_command(
			reply,
			"%s keeps \"before: deploy\" in its x-swarm-backup, because "
			"only swarmctl 0.6 or later can remove that",
			r->spec->name);
}
