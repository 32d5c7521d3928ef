#include "manager/control/deploy/stack_objects.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/data/volume_options.h"
#include "manager/control/deploy/compose_checks.h"
#include "manager/control/deploy/compose_labels.h"
#include "manager/control/deploy/redeploy.h"
#include "manager/control/deploy/stack_checks.h"
#include "manager/control/deploy/stack_merge.h"
#include "manager/control/deploy/stack_prune.h"
#include "manager/control/network/encryption.h"
#include "manager/control/network/orphan_ports.h"
#include "manager/store/object_uses.h"
#include "manager/volumes/backup/memory_data.h"
#include "proto/container.h"
#include "proto/deploy/merge.h"
#include "proto/msg.h"
#include "proto/replacement.h"
#include "proto/service_state.h"

static int check_owner(const struct deployment *d, Pb__Kind kind, const char *name,
		       uint64_t owner_id, struct sw_error *err)
{
	if (owner_id == d->stack_id)
		return 0;
	return sw_fail(err, SW_EEXIST, "%s %s already exists outside stack %s: %s",
		       store_kinds[kind].name, name, d->spec->name,
		       kind == PB__KIND__KIND_SERVICE ? "remove it, or choose another name"
						      : "declare it as external to use it");
}

/* A stack takes back what it left to others when it was removed (orch/stacks.c). */
static bool was_left_behind(const struct deployment *d, Pb__Kind kind, const void *object)
{
	return sw_streq(object_former_stack(kind, object) ?: "", d->spec->name);
}

static int apply_network(struct deployment *d, const Pb__NetworkSpec *spec, struct sw_error *err)
{
	const struct store *store = store_tx_get_store(d->tx);
	const Pb__Network *old;
	Pb__Network *network;
	uint64_t id;
	int rc;

	if (ctl_find_by_name(d->tx, PB__KIND__KIND_NETWORK, spec->name, &id) == 0) {
		if (was_left_behind(d, PB__KIND__KIND_NETWORK,
				    store_tx_get(d->tx, PB__KIND__KIND_NETWORK, id)))
			object_set_stack(d->tx, PB__KIND__KIND_NETWORK, id, d->stack_id);
		old = store_tx_get(d->tx, PB__KIND__KIND_NETWORK, id);
		sw_automsg Pb__NetworkSpec *settled = ctl_settle_encryption(store, spec, old->spec);

		rc = check_owner(d, PB__KIND__KIND_NETWORK, spec->name, old->stack_id, err);
		if (d->is_rollback) /* it takes back a release, and not a protection */
			ctl_copy_encryption(settled, old->spec);
		else if (rc == 0)
			rc = ctl_switch_encryption(d->tx, id, settled, err);
		old = store_tx_get(d->tx, PB__KIND__KIND_NETWORK, id);
		bool was_retired = old->retired;
		bool has_changed = rc == 0 && !compose_labels_match_networks(old->spec, settled);

		/* An earlier generation may hold a definition that was never applied. */
		if (has_changed && d->rules->updates_networks && !d->is_rollback) {
			rc = compose_change_network(d->tx, old, settled, err);
		} else if (has_changed) {
			sw_autofree char *warning = sw_asprintf(
				"network %s already exists with a different definition: to apply "
				"the new one, remove the stack and deploy it again",
				spec->name);
			msg_add_str(&d->reply->warnings, &d->reply->n_warnings, warning);
		}
		/* A retired network awaits removal. Declaring it again cancels the removal. */
		if (rc == 0 && was_retired)
			((Pb__Network *)store_tx_edit(d->tx, PB__KIND__KIND_NETWORK, id))->retired =
				false;
		return rc;
	}
	if ((rc = ctl_check_network_name(spec->name, err)) != 0 ||
	    (rc = allocator_check_network(leader_get_allocator(d->control->env.leader), d->tx, spec,
					  err)) != 0)
		return rc;
	network = sw_new(Pb__Network);
	pb__network__init(network);
	network->id = ctl_new_id(d->control);
	network->spec = ctl_settle_encryption(store, spec, NULL);
	network->stack_id = d->stack_id;
	store_tx_create(d->tx, PB__KIND__KIND_NETWORK, network);
	return 0;
}

/* Sets *replaces_files if the object has new content. */
static int apply_secret_or_config(struct deployment *d, Pb__Kind kind, const ProtobufCMessage *spec,
				  bool *replaces_files, struct sw_error *err)
{
	const char *name = ((const Pb__SecretSpec *)spec)->name;
	uint64_t id;
	int rc = ctl_check_secret_or_config(kind, spec, err);

	if (rc == 0 && ctl_find_by_name(d->tx, kind, name, &id) == 0) {
		const Pb__Secret *old = store_tx_get(d->tx, kind, id);
		const char *heir =
			msg_kv_get(old->spec->labels, old->spec->n_labels, ADOPTED_FOR_LABEL);
		bool is_heir = old->stack_id == 0 && heir != NULL && sw_streq(heir, d->spec->name);

		if (is_heir || was_left_behind(d, kind, old))
			object_set_stack(d->tx, kind, id, d->stack_id);
		else
			rc = check_owner(d, kind, name, old->stack_id, err);
	}
	if (rc != 0)
		return rc;
	*replaces_files |= ctl_put_secret_or_config(d->control, d->tx, kind, spec, d->stack_id,
						    &id) == CTL_PUT_REPLACED;
	return 0;
}

static int apply_volume(struct deployment *d, const Pb__VolumeSpec *spec, struct sw_error *err)
{
	Pb__Volume *v;
	uint64_t id;

	if (ctl_find_by_name(d->tx, PB__KIND__KIND_VOLUME, spec->name, &id) == 0)
		return 0;
	if (ctl_check_volume_options(spec->name, spec->driver_opts, spec->n_driver_opts, err) != 0)
		return SW_EINVAL;
	v = sw_new(Pb__Volume);
	pb__volume__init(v);
	v->id = ctl_new_id(d->control);
	v->spec = msg_clone_of(Pb__VolumeSpec, spec);
	v->stack_id = d->stack_id;
	store_tx_create(d->tx, PB__KIND__KIND_VOLUME, v);
	return 0;
}

/* As the generation that `adopt` made is, once the first server has been retired. */
static bool is_pinned_to_removed_node(const struct store *store, const Pb__ServiceSpec *spec)
{
	const Pb__Placement *p = spec->task->placement;

	for (size_t i = 0; p != NULL && i < p->n_constraints; i++) {
		const char *text = sw_skip_prefix(p->constraints[i], "node.id == ");
		uint64_t id;

		if (text != NULL && sw_id_parse(text, &id) && store_node(store, id) == NULL)
			return true;
	}
	return false;
}

/* Carries over to the new spec what the deploy keeps, or renews, of the deployed service. */
static void continue_service(struct deployment *d, const Pb__Service *old, Pb__ServiceSpec *spec)
{
	ctl_keep_anonymous_volumes(old->spec, spec);
	redeploy_set_force_update(d, old, spec);
	/* That two versions can share the files is as true of the way back. */
	if (d->is_rollback && update_omits_order(spec->update) &&
	    update_omits_failure_action(spec->update) && spec_shares_its_data(old->spec)) {
		msg_cleanup(&spec->update);
		spec->update = msg_clone_of(Pb__UpdateConfig, old->spec->update);
	}
	if (!d->request->renew_anonymous_volumes)
		return;
	/* The call may be a repeat of one whose reply was lost. */
	if (!stack_merge_is_renewed(d->store, old, d->request->turn) ||
	    !merge_last_update_renewed_volumes(old))
		ctl_renew_anonymous_volumes(d->store, old, spec);
}

static void warn_about_idle_command(struct deployment *d, const Pb__ServiceSpec *spec)
{
	const Pb__Service *old = (const Pb__Service *)store_find_by_name(
		d->store, PB__KIND__KIND_SERVICE, spec->name);
	char *text = memory_data_describe_idle_command(spec, old != NULL ? old->spec : NULL);

	if (text != NULL)
		msg_add(&d->reply->warnings, &d->reply->n_warnings, text);
}

/* `is_awaited` says whether another service waits for this one to complete. */
static int apply_service(struct deployment *d, const Pb__ServiceSpec *spec, bool is_awaited,
			 struct sw_error *err)
{
	const Pb__Service *old = NULL;
	Pb__ServiceSpec *copy;
	uint64_t id;
	int put_result, rc;

	if (ctl_find_by_name(d->tx, PB__KIND__KIND_SERVICE, spec->name, &id) == 0) {
		old = store_tx_get(d->tx, PB__KIND__KIND_SERVICE, id);
		rc = check_owner(d, PB__KIND__KIND_SERVICE, spec->name, old->stack_id, err);
		if (rc != 0)
			return rc;
		if (old->removing)
			return sw_fail(err, SW_EUNAVAIL, "service %s is still being removed",
				       spec->name);
	}
	rc = ctl_check_service(d->control, spec, err);
	if (rc != 0)
		return rc;
	if (d->is_rollback && is_pinned_to_removed_node(d->store, spec))
		return sw_fail(err, SW_EPRECOND,
			       "that generation keeps %s on a node that has been removed: deploy "
			       "its files again instead",
			       spec->name);
	copy = msg_clone_of(Pb__ServiceSpec, spec);
	ctl_normalize_ports(copy);
	ctl_warn_about_own_ports(d->store, copy, &d->reply->warnings, &d->reply->n_warnings);
	warn_about_idle_command(d, copy);
	rc = ctl_resolve_names(d->tx, copy, err);
	if (rc != 0) {
		msg_free(&copy->base);
		return rc;
	}
	if (old != NULL)
		continue_service(d, old, copy);
	if (redeploy_choose_mode(is_awaited, old, copy, err) != 0) {
		msg_free(&copy->base);
		return err->code;
	}
	if (old == NULL && d->comes_with_data) {
		ctl_revive_service(d->control, d->tx, copy, d->stack_id);
		return 0;
	}
	ctl_put_service(d->control, d->tx, copy, d->stack_id, &put_result);
	if (put_result == CTL_SERVICE_UPDATED)
		deployment_edit_note(d, id)->is_updated = true;
	return 0;
}

/* Called last, because a service may take over another's port, or the address of one that goes. */
static int check_ports_and_addresses(struct deployment *d, const Pb__ServiceSpec *spec,
				     struct sw_error *err)
{
	uint64_t id;

	if (ctl_find_by_name(d->tx, PB__KIND__KIND_SERVICE, spec->name, &id) != 0)
		return sw_fail(err, SW_EINTERNAL, "service %s was not created", spec->name);
	const Pb__Service *s = store_tx_get(d->tx, PB__KIND__KIND_SERVICE, id);

	if (allocator_check_fixed_addresses(leader_get_allocator(d->control->env.leader), d->tx, id,
					    s->spec, err) != 0)
		return err->code;
	return ctl_check_ports_available(d->control, d->tx, id, spec, err);
}

static int check_external_objects(struct deployment *d, struct sw_error *err)
{
	const struct {
		Pb__Kind kind;
		char **names;
		size_t n;
	} lists[] = {
		{PB__KIND__KIND_NETWORK, d->spec->external_networks, d->spec->n_external_networks},
		{PB__KIND__KIND_SECRET, d->spec->external_secrets, d->spec->n_external_secrets},
		{PB__KIND__KIND_CONFIG, d->spec->external_configs, d->spec->n_external_configs},
	};

	for (size_t k = 0; k < SW_COUNT(lists); k++) {
		for (size_t i = 0; i < lists[k].n; i++) {
			const char *name = lists[k].names[i],
				   *kind_name = store_kinds[lists[k].kind].name;
			uint64_t id;

			if (lists[k].kind == PB__KIND__KIND_NETWORK &&
			    (sw_streq(name, "host") || sw_streq(name, "none")))
				continue;
			if (ctl_find_by_name(d->tx, lists[k].kind, name, &id) != 0)
				return sw_fail(
					err, SW_ENOTFOUND,
					"%s %s declared as external, but could not be found: "
					"create it with \"swarmctl %s create %s%s\"",
					kind_name, name, kind_name, name,
					lists[k].kind == PB__KIND__KIND_NETWORK ? "" : " FILE");
		}
	}
	return 0;
}

static int apply_services(struct deployment *d, struct sw_error *err)
{
	struct sw_strmap awaited = {0};
	int rc = 0;

	for (size_t i = 0; i < d->spec->n_services; i++) {
		const Pb__ServiceSpec *s = d->spec->services[i];

		for (size_t k = 0; k < s->n_depends_on; k++)
			if (s->depends_on[k]->condition == PB__CONDITION__SERVICE_COMPLETED)
				sw_strmap_set(&awaited, s->depends_on[k]->service, NULL);
	}
	for (size_t i = 0; rc == 0 && i < d->spec->n_services; i++) {
		const Pb__ServiceSpec *s = d->spec->services[i];

		rc = apply_service(d, s, sw_strmap_has(&awaited, s->name), err);
	}
	sw_strmap_fini(&awaited, NULL);
	return rc;
}

int stack_apply_objects(struct deployment *d, struct sw_error *err)
{
	const Pb__StackSpec *spec = d->spec;
	bool replaces_files = false;
	int rc = check_external_objects(d, err);

	if (rc == 0)
		rc = stack_check_dependencies(&d->index, err);
	if (rc == 0)
		rc = allocator_check_conflicts(spec->services, spec->n_services, err);
	for (size_t i = 0; rc == 0 && i < spec->n_networks; i++)
		rc = apply_network(d, spec->networks[i], err);
	for (size_t i = 0; rc == 0 && i < spec->n_secrets; i++)
		rc = apply_secret_or_config(d, PB__KIND__KIND_SECRET, &spec->secrets[i]->base,
					    &replaces_files, err);
	for (size_t i = 0; rc == 0 && i < spec->n_configs; i++)
		rc = apply_secret_or_config(d, PB__KIND__KIND_CONFIG, &spec->configs[i]->base,
					    &replaces_files, err);
	for (size_t i = 0; rc == 0 && i < spec->n_volumes; i++)
		rc = apply_volume(d, spec->volumes[i], err);
	if (rc == 0)
		rc = apply_services(d, err);
	if (rc == 0 && !d->is_rollback)
		rc = volume_options_check_unchanged(d->store, spec, d->reply, err);
	/* Services of other stacks may use the replaced secrets and configs too. */
	if (rc == 0 && replaces_files)
		ctl_update_dependent_services(d->control, d->tx);
	if (rc == 0 && d->request->prune && d->old != NULL)
		stack_prune(d);
	if (rc == 0 && d->rules->takes_idle_ports)
		orphan_ports_release(d);
	for (size_t i = 0; rc == 0 && i < spec->n_services; i++)
		rc = check_ports_and_addresses(d, spec->services[i], err);
	return rc;
}
