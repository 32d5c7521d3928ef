/*
 * Deploys and rolls back stacks (docs/protocols/deploy.md). One call merges the request with what is
 * deployed, makes all changes in a single transaction, and describes them in a plan. Each deploy that
 * changes something is saved as a new generation of the stack.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/certs/requests.h"
#include "manager/control/backup/deploy_backup.h"
#include "manager/control/backup/releases.h"
#include "manager/control/backup/saved_cluster.h"
#include "manager/control/container/limited_socket.h"
#include "manager/control/container/secret_variables.h"
#include "manager/control/container/service_action.h"
#include "manager/control/data/project_record.h"
#include "manager/control/data/stack_risks.h"
#include "manager/control/data/take_over.h"
#include "manager/control/deploy/compose_checks.h"
#include "manager/control/deploy/compose_labels.h"
#include "manager/control/deploy/next_runs.h"
#include "manager/control/deploy/overtaking.h"
#include "manager/control/deploy/programs.h"
#include "manager/control/deploy/redeploy.h"
#include "manager/control/deploy/stack_checks.h"
#include "manager/control/deploy/stack_merge.h"
#include "manager/control/deploy/stack_objects.h"
#include "manager/control/deploy/way_back.h"
#include "manager/control/image/image_tags.h"
#include "manager/control/operator/clients.h"
#include "manager/control/operator/scoped_writes.h"
#include "manager/control/plan.h"
#include "manager/control/preview/stored_policy.h"
#include "manager/control/route/route_warnings.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/data/migrations.h"
#include "manager/data/project_review.h"
#include "manager/data/undo_log.h"
#include "manager/http/maintenance.h"
#include "manager/volumes/carry/carry_plan.h"
#include "manager/volumes/data/reunion.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/undo/one_change.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* The caller frees the result. */
static uint64_t *list_service_ids(const struct deployment *d, size_t *ret_n)
{
	uint64_t *ids = sw_new_n(uint64_t, d->spec->n_services + 1);

	*ret_n = 0;
	for (size_t i = 0; i < d->spec->n_services; i++)
		*ret_n += ctl_find_by_name(d->tx, PB__KIND__KIND_SERVICE,
					   d->spec->services[i]->name, &ids[*ret_n]) == 0;
	return ids;
}

static int reunite_services(struct deployment *d, struct sw_error *err)
{
	const struct sched *sched = leader_get_scheduler(d->control->env.leader);
	const struct rights *caller = d->control->writer;
	size_t n;

	if (!d->rules->moves_data)
		return 0;
	sw_autofree uint64_t *ids = list_service_ids(d, &n);

	/* Only a full operator may choose where data goes. */
	if (caller == NULL || !caller->is_scoped)
		reunion_begin(d->tx, sched, ids, n, &d->reply->notes, &d->reply->n_notes);
	/* A rollback may be automatic, and then nobody is there to act on a refusal. */
	return d->is_rollback ? 0 : reunion_check(d->tx, sched, ids, n, err);
}

static void warn_about_services(struct deployment *d)
{
	const struct placement_forecast forecast = {sched_node_is_eligible_for_spec,
						    sched_find_first_home,
						    leader_get_scheduler(d->control->env.leader)};
	size_t n;
	sw_autofree uint64_t *ids = list_service_ids(d, &n);

	review_record_losses(&d->review);
	review_add_warnings(&d->review, ids, n);
	route_risks_add(&d->review);
	http_add_warnings(d->tx, ids, n, &d->reply->warnings, &d->reply->n_warnings);
	secret_variables_add_warnings(d->control, d->tx, &d->reply->warnings,
				      &d->reply->n_warnings);
	limited_socket_add_warnings(d->tx, &d->reply->warnings, &d->reply->n_warnings);
	next_runs_note(d);
	if (!d->rules->reviews_project)
		return;
	project_review(&forecast, d->tx, ids, n, d->reply);
	compose_add_warnings(d->store, d->spec, d->reply);
}

/* A stack may be deployed before its nodes are prepared, so only Compose's rules refuse it. */
static int check_grants(struct deployment *d, struct sw_error *err)
{
	for (size_t i = 0; i < d->spec->n_services; i++) {
		const Pb__ServiceSpec *spec = d->spec->services[i];
		sw_autofree char *text = NULL;
		uint64_t id;

		if (ctl_find_by_name(d->tx, PB__KIND__KIND_SERVICE, spec->name, &id) == 0)
			text = sched_describe_missing_grants(
				leader_get_scheduler(d->control->env.leader), d->tx, id);
		if (text == NULL)
			continue;
		if (rules_of_service(spec)->refuses_missing_grants)
			return sw_fail(err, SW_EPRECOND, "%s", text);
		msg_add_str(&d->reply->warnings, &d->reply->n_warnings, text);
		msg_add_str(&d->reply->missing_grants, &d->reply->n_missing_grants, text);
	}
	return 0;
}

static bool changes_volume_policies(const struct store_tx *tx, const Pb__StackSpec *spec,
				    const Pb__Stack *old)
{
	sw_automsg Pb__Stack *copy = msg_clone_of(Pb__Stack, old);

	ctl_put_volume_policies(tx, spec, copy);
	return !ctl_same_volume_policies(old, copy);
}

/*
 * A deploy of the version that a service was rolled back to ends the alert about that. Returns
 * whether there was such a service.
 */
static bool accept_rollbacks(struct store_tx *tx, const Pb__StackSpec *spec)
{
	bool has_accepted = false;

	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__Service *s = NULL;
		uint64_t id;

		if (ctl_find_by_name(tx, PB__KIND__KIND_SERVICE, spec->services[i]->name, &id) == 0)
			s = store_tx_get(tx, PB__KIND__KIND_SERVICE, id);
		if (s == NULL || s->update == NULL || !s->update->automatic ||
		    s->update->state != PB__UPDATE_STATE__ROLLBACK_COMPLETED)
			continue;
		((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, id))->update->automatic =
			false;
		has_accepted = true;
	}
	return has_accepted;
}

static bool is_for_one_off(const struct deployment *d)
{
	return d->request->risk_terms != NULL && d->request->risk_terms->one_off != NULL;
}

/* What only a one-off task needs is no release. As a generation, it would be where a rollback leads. */
static bool changes_release(const struct deployment *d)
{
	struct store_change change;

	return d->old == NULL || !is_for_one_off(d) ||
	       store_tx_next_change(d->tx, PB__KIND__KIND_SERVICE, &(struct store_iter){0},
				    &change) ||
	       changes_volume_policies(d->tx, d->spec, d->old);
}

/* Creates or updates the stack object itself, and saves the new generation. */
static void put_stack(struct deployment *d)
{
	Pb__Stack *stack;

	if (d->old == NULL) {
		stack = sw_new(Pb__Stack);
		pb__stack__init(stack);
		stack->id = d->stack_id;
		msg_set_str(&stack->name, d->spec->name);
		store_tx_create(d->tx, PB__KIND__KIND_STACK, stack);
	} else {
		stack = store_tx_edit(d->tx, PB__KIND__KIND_STACK, d->stack_id);
	}
	ctl_put_volume_policies(d->tx, d->spec, stack);
	msg_free((ProtobufCMessage *)take_ptr(&stack->preview_policy));
	if (d->spec->preview_policy != NULL)
		stack->preview_policy = msg_clone(&d->spec->preview_policy->base);
	migrations_remember(d->store, stack);
	d->reply->generation = ++stack->generation;
	/* What a rollback leaves behind belongs to the version that it gives up. */
	if (!d->is_rollback)
		carry_plan_record_offers(&d->review, stack->generation);
	ctl_save_generation(d->control, d->tx, d->stack_id, stack->generation, d->spec,
			    d->request->commit);
}

static int check_stack(const struct deployment *d, struct sw_error *err)
{
	if (service_action_check_deploy(d, err) != 0 ||
	    ctl_check_name("stack", d->spec->name, err) != 0)
		return err->code;
	if (d->old != NULL && d->old->removing)
		return sw_fail(err, SW_EUNAVAIL, "stack %s is still being removed", d->old->name);
	if (d->is_rollback)
		return ctl_check_built_images(d->store, d->spec, d->reply, err);
	if (d->old == NULL && d->rules->excludes_compose)
		return compose_check_new_stack(d->store, d->spec, err);
	return 0;
}

static int make_changes(struct deployment *d, struct sw_error *err)
{
	const Pb__StackApplyRequest *r = d->request;

	d->stack_id = d->old != NULL ? d->old->id : ctl_new_id(d->control);
	take_over_redirect_stack(d->tx, d->spec);
	if (stored_policy_settle(d, err) != 0 || stack_risks_begin(d, err) != 0 ||
	    stack_apply_objects(d, err) != 0 || stack_risks_compare(d, err) != 0)
		return err->code;
	/* Labels, and a deploy from another checkout, are recorded but are no change to the stack. */
	d->reply->changed = d->old == NULL || !store_tx_is_empty(d->tx);
	if (d->rules->labels_resources)
		compose_labels_apply(d->tx, d->spec);
	if (r->project != NULL && ctl_put_project(d->control, d->tx, d->spec, r->project, err) != 0)
		return err->code;
	if (ctl_check_volume_policies(d->control, d->spec, err) != 0 || check_grants(d, err) != 0)
		return err->code;
	return ctl_review_volume_policies(&d->review, d->spec, d->stack_id, d->reply, err);
}

/* Adds what follows from the changes: warnings, the new generation, and starts. */
static void complete_changes(struct deployment *d)
{
	Pb__StackApplyReply *reply = d->reply;

	reply->stack_id = d->stack_id;
	maintenance_follow_routes(d->tx);
	warn_about_services(d);
	if (!d->comes_with_data)
		deletions_warn_of_missing(d->store, d->spec->name, /* except */ 0, d->spec,
					  &reply->warnings, &reply->n_warnings);
	if (d->is_rollback)
		ctl_list_sent_mounts(d->spec, reply);
	if (d->is_rollback && d->request->operation_id == 0)
		deploy_backup_note_rollback(d);
	if (d->old != NULL &&
	    (changes_volume_policies(d->tx, d->spec, d->old) ||
	     !stored_policies_are_equal(d->spec->preview_policy, d->old->preview_policy)))
		reply->changed = true;
	reply->generation = d->old != NULL ? d->old->generation : 1;
	/* Without a new generation, the one that failed would stay the current one. */
	if ((!is_for_one_off(d) && accept_rollbacks(d->tx, d->spec)) ||
	    (reply->changed && changes_release(d)))
		put_stack(d);
	if (!d->is_rollback)
		service_action_start_selected(d);
	for (size_t i = 0; i < d->spec->n_services; i++)
		certs_retry_service(d->tx, d->spec->services[i]);
	for (size_t i = 0; !d->is_rollback && i < d->spec->n_services; i++)
		image_tags_follow_deploy(d->control, d->tx, d->spec->services[i]);
}

static int take_awaited_release(struct deployment *d, struct sw_error *err)
{
	const Pb__StackApplyRequest *r = d->request;

	if (r->dry_run)
		return 0;
	/* A deploy that finds nothing to change must not report success for a release that is about to go. */
	if (r->operation_id == 0)
		return one_change_check_stack(d->tx, d->stack_id, err);
	if (d->control->writer != NULL && d->control->writer->is_scoped)
		return sw_fail(err, SW_EDENIED, "only a full operator can continue a restore");
	return joint_restore_take_release(d->tx, d->spec->name, r->operation_id, err);
}

/* A project that was down has had no jobs at the switch of its restore, so its release's migrations are settled now. */
static void follow_restored_data(const struct deployment *d)
{
	const Pb__DataChange *restore = undo_log_find(d->store, d->spec->name, 0);
	const Pb__VolumeGroup *g = restore != NULL && restore->n_pieces > 0
					   ? copies_find_group(d->tx, restore->pieces[0]->name)
					   : NULL;
	const Pb__Stack *stack = store_tx_get(d->tx, PB__KIND__KIND_STACK, d->stack_id);

	if (g != NULL && stack != NULL && group_operation(g)->id == restore->operation_id)
		migrations_follow_data(d->tx, stack, restore, g->operation->migrated);
}

enum source { FROM_FILES, FROM_GENERATION, FROM_UNDONE_ENTRY, FROM_KEPT_RELEASE };

/* A dry run takes exactly the same steps, so its plan is that of the real deploy. */
static int apply_stack(struct control *c, struct store_tx *tx, const Pb__StackApplyRequest *r,
		       const Pb__StackGeneration *target, enum source source,
		       Pb__StackApplyReply *reply, struct sw_error *err)
{
	sw_auto(deployment) struct deployment d = deployment_make(c, tx, r, target, reply);

	d.is_release = source == FROM_KEPT_RELEASE;
	d.comes_with_data = d.is_release || source == FROM_UNDONE_ENTRY;
	if (check_stack(&d, err) != 0 || make_changes(&d, err) != 0)
		return err->code;
	redeploy_order_updates(&d);
	programs_join_updates(&d);
	if (take_awaited_release(&d, err) != 0 || reunite_services(&d, err) != 0)
		return err->code;
	complete_changes(&d);
	if (d.is_release && d.old == NULL)
		follow_restored_data(&d);
	plan_describe(&d);
	sw_autostrv char **ends = stored_policy_end_outdated(tx, /* is_plan */ true);

	for (char **end = ends; end != NULL && *end != NULL; end++)
		msg_add_str(&reply->warnings, &reply->n_warnings, *end);
	if (overtaking_check_deploy(&d, err) != 0)
		return err->code;
	return stack_risks_finish(&d, err);
}

/*
 * Returns a digest of the stack's generation and its services' specs. The digest is never 0. A dry
 * run returns both a plan and this digest, so that we can tell later whether the plan is stale.
 */
static uint64_t stack_digest(const struct store *store, const char *name)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(store, PB__KIND__KIND_STACK, name);
	struct store_iter it = {0};
	uint64_t hash;

	if (stack == NULL)
		return 1;
	hash = stack->id + stack->generation;
	for (const Pb__Service *s; (s = store_next_stack_service(store, stack->id, &it)) != NULL;) {
		sw_autofree uint8_t *packed = NULL;
		size_t n = msg_pack(&s->spec->base, &packed);

		if (!s->one_off && !s->removing)
			hash += sw_hash(packed, n);
	}
	return hash ?: 1;
}

/*
 * Deploys the stack or, in a dry run, builds the complete transaction and then discards it. This
 * edits r->spec. For a rollback, `target` is the generation to return to; otherwise it is NULL.
 */
static int apply_or_plan(struct control *c, struct store_tx *tx, Pb__StackApplyRequest *r,
			 const Pb__StackGeneration *target, enum source source,
			 Pb__StackApplyReply *reply, struct sw_error *err)
{
	const char *name = r->spec->name;

	if (r->expected_digest != 0 && r->expected_digest != stack_digest(c->env.store, name))
		return sw_fail(err, SW_ECONFLICT,
			       "stack %s has changed since the plan was made: review a new plan",
			       name);
	if (stack_merge(c, r, /* is_rollback */ target != NULL, reply, err) != 0)
		return err->code;
	if (!r->dry_run)
		return apply_stack(c, tx, r, target, source, reply, err);
	reply->stack_digest = stack_digest(c->env.store, name);
	struct store_tx *draft_tx = store_tx_new(c->env.store, store_tx_now(tx));
	int rc = apply_stack(c, draft_tx, r, target, source, reply, err)
			 ?: ctl_check_tx(c, draft_tx, err);

	store_tx_free(draft_tx);
	return rc;
}

static void free_spec_with_secrets(Pb__StackSpec *owned_spec)
{
	for (size_t i = 0; i < owned_spec->n_secrets; i++) {
		const ProtobufCBinaryData *data = &owned_spec->secrets[i]->data;

		if (data->data != NULL)
			explicit_bzero(data->data, data->len);
	}
	msg_free(&owned_spec->base);
}

static bool is_commit_or_empty(const char *text)
{
	size_t n_digits = strspn(text, "0123456789abcdef");

	return *text == 0 || ((n_digits == 40 || n_digits == 64) &&
			      (text[n_digits] == 0 || sw_streq(text + n_digits, "-dirty")));
}

static int deploy(struct control *c, struct store_tx *tx, const Pb__StackApplyRequest *r,
		  bool is_release, Pb__StackApplyReply *reply, struct sw_error *err)
{
	if (r->spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no stack spec");
	if (!is_commit_or_empty(r->commit))
		return sw_fail(
			err, SW_EINVAL,
			"commit: expected 40 or 64 hexadecimal digits, and optionally -dirty");
	if (stack_check_limits(r->spec, err) != 0 || stack_check_intent(r, err) != 0)
		return err->code;
	/* After a conflict the transaction is built again, from the request as it was sent. */
	Pb__StackApplyRequest request = *r;

	request.spec = msg_clone_of(Pb__StackSpec, r->spec);
	int rc = 0;

	if (is_release)
		way_back_keep_protections(tx, request.spec, /* keep_before_ms */ 0, reply);
	else
		rc = client_check_deploy(c->env.store, format_requirements, c->write_release, r,
					 reply, err);
	if (rc == 0)
		rc = apply_or_plan(c, tx, &request, /* target */ NULL,
				   is_release ? FROM_KEPT_RELEASE : FROM_FILES, reply, err);
	free_spec_with_secrets(request.spec);
	return rc;
}

int ctl_tx_for_stack_apply(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	return deploy(c, tx, (const Pb__StackApplyRequest *)m, /* is_release */ false,
		      (Pb__StackApplyReply *)reply, err);
}

int ctl_tx_for_saved_release(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	return deploy(c, tx, (const Pb__StackApplyRequest *)m, /* is_release */ true,
		      (Pb__StackApplyReply *)reply, err);
}

/*
 * A rollback deploys the spec of an earlier generation as a new generation. It removes the objects
 * that have been added to the stack since then. Older ones that the spec lacks ran beside it, and stay.
 */
int ctl_tx_for_stack_rollback(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__StackRollbackRequest *r = (const Pb__StackRollbackRequest *)m;
	const struct store_object *stack;
	Pb__StackSpec *spec;
	const Pb__StackGeneration *target;
	int rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_STACK, r->ref, &stack, err);

	if (rc == 0)
		rc = ctl_load_generation(c->env.store, (const Pb__Stack *)stack, r->generation,
					 &spec, &target, err);
	if (rc != 0)
		return rc;
	Pb__StackApplyReply *result = (Pb__StackApplyReply *)reply;

	msg_add(&result->notes, &result->n_notes,
		sw_asprintf("Returning to generation %llu",
			    (unsigned long long)target->generation));
	if (r->undoes != 0)
		release_return_to_entry(tx, stack->id, r->undoes, spec);
	way_back_keep_protections(tx, spec, target->created_ms, result);
	saved_cluster_note_rollback(c->env.store, target, result);
	rc = apply_or_plan(c, tx,
			   &(Pb__StackApplyRequest){.spec = spec,
						    .commit = target->commit,
						    .prune = true,
						    .dry_run = r->dry_run,
						    .risk_terms = r->risk_terms,
						    .operation_id = r->operation_id,
						    .expected_digest = r->expected_digest},
			   target, r->undoes != 0 ? FROM_UNDONE_ENTRY : FROM_GENERATION, result,
			   err);
	free_spec_with_secrets(spec);
	return rc;
}
