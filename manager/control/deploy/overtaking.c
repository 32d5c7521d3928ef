#include "manager/control/deploy/overtaking.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/image/image_owners.h"
#include "manager/leader/deploy_order.h"
#include "proto/deploy/plan.h"
#include "proto/deploy/spec_changes.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <stdio.h>

static struct deploy_order *order_of(const struct control *c)
{
	return leader_get_deploy_order(c->env.leader);
}

Pb__DeployTurn *overtaking_begin_turn(struct control *c)
{
	Pb__DeployTurn *turn = msg_new(&pb__deploy_turn__descriptor);

	turn->epoch = deploy_order_get_epoch(order_of(c), c->env.proposer.rand);
	turn->number = deploy_order_next_number(order_of(c));
	turn->index = store_applied_index(c->env.store);
	return turn;
}

uint64_t overtaking_note_arrival(struct control *c)
{
	return deploy_order_next_number(order_of(c));
}

/*
 * Returns the number of the write that is being built, or 0 if its turn can't be compared with the
 * claims. A number that was never handed out is no better: as a claim, it would block later deploys.
 */
static uint64_t number_of(const struct control *c, const Pb__DeployTurn *turn)
{
	const struct deploy_order *o = order_of(c);

	if (turn == NULL)
		return c->write_arrival ?: deploy_order_next_number(order_of(c));
	if (o->epoch == 0 || turn->epoch != o->epoch || turn->number > o->last_number)
		return 0;
	return turn->number;
}

static const char *find_stack_name(const struct store *store, const char *ref)
{
	const struct store_object *stack;
	struct sw_error unused;

	if (store_find_by_id_or_name(store, PB__KIND__KIND_STACK, ref, &stack, &unused) != 0)
		return NULL;
	return ((const Pb__Stack *)stack)->name;
}

const char *overtaking_stack_of(const struct store *store, const struct ctl_write_method *w,
				const ProtobufCMessage *request)
{
	if (w->build == ctl_tx_for_stack_apply || w->build == ctl_tx_for_saved_release) {
		const Pb__StackApplyRequest *r = (const Pb__StackApplyRequest *)request;

		return r->dry_run || r->spec == NULL ? NULL : r->spec->name;
	}
	if (w->build == ctl_tx_for_stack_rollback) {
		const Pb__StackRollbackRequest *r = (const Pb__StackRollbackRequest *)request;

		return r->dry_run ? NULL : find_stack_name(store, r->ref);
	}
	if (w->build == ctl_tx_for_stack_remove)
		return find_stack_name(store, ((const Pb__Ref *)request)->ref);
	return NULL;
}

/* ---- judging ---- */

struct judge {
	const struct control *control;
	const Pb__DeployTurn *turn; /* not NULL if `number` is 0 */
	uint64_t number;
};

/* A service's row is also written when its tasks or its update make progress. */
static bool has_changed_since(const struct store *store, Pb__Kind kind, const char *name,
			      uint64_t index)
{
	const struct store_object *object = store_find_by_name(store, kind, name);

	if (object == NULL || kind != PB__KIND__KIND_SERVICE)
		return object != NULL && object->version > index;
	const Pb__Service *s = (const Pb__Service *)object;
	const Pb__Revision *r = store_revision(store, s->revision_id);

	return s->spec_version > index || (r != NULL && r->version > index);
}

static int refuse(struct deploy_subject subject, const struct deploy_claim *claim,
		  struct sw_error *err)
{
	static const char *const causes[] = {[CLAIM_DEPLOY] = "deploy",
					     [CLAIM_REMOVAL] = "removal",
					     [CLAIM_UPDATE] = "service update",
					     [CLAIM_SCALE] = "scale command",
					     [CLAIM_STOP] = "stop"};
	const char *kind = subject.kind == PB__KIND__KIND_IMAGE ? "the image of service"
								: store_kinds[subject.kind].name;

	return sw_fail(
		err, SW_ECONFLICT,
		"this deploy was overtaken: a %s%s%s began later, and has already dealt with %s "
		"%.100s, "
		"so nothing was changed. If these files should replace that, run the command "
		"again",
		causes[claim->cause], *claim->actor != 0 ? " by " : "", claim->actor, kind,
		subject.name);
}

static int check_subject(const struct judge *j, struct deploy_subject subject, struct sw_error *err)
{
	if (j->number != 0) {
		const struct deploy_claim claim = deploy_order_find(order_of(j->control), subject);

		return claim.number > j->number ? refuse(subject, &claim, err) : 0;
	}
	if (!has_changed_since(j->control->env.store, subject.kind, subject.name, j->turn->index))
		return 0;
	return sw_fail(
		err, SW_ECONFLICT,
		"this deploy was overtaken: %s %.100s was changed after it began, so nothing "
		"was changed now. If these files should replace that, run the command again",
		store_kinds[subject.kind].name, subject.name);
}

/* A restart, a new try, or a new version of a secret leaves a service as its last deploy wanted it. */
static bool changes_what_runs(struct spec_changes changes)
{
	return changes.settings || changes.digest || changes.files || changes.volumes;
}

/* Only `scale` and `stop` have an opinion on this. Two deploys may both start a service. */
static int check_task_count(const struct judge *j, struct deploy_subject service,
			    struct sw_error *err)
{
	const struct deploy_claim claim = deploy_order_find(
		order_of(j->control),
		(struct deploy_subject){service.stack, PB__KIND__KIND_TASK, service.name});
	bool is_later = j->number != 0 && claim.number > j->number;

	if (is_later && (claim.cause == CLAIM_SCALE || claim.cause == CLAIM_STOP))
		return refuse(service, &claim, err);
	return 0;
}

static int check_service(const struct judge *j, const struct deployment *d,
			 const Pb__PlanItem *item, struct sw_error *err)
{
	const Pb__Service *new = store_tx_find_by_name(d->tx, PB__KIND__KIND_SERVICE, item->name);
	/* The job of a hook is a part of its service. */
	const struct deploy_subject subject = {d->spec->name, PB__KIND__KIND_SERVICE,
					       spec_declared_name(new->spec)};

	if (!deployment_selects(d, new->spec))
		return 0;
	if (sw_streq(item->action, PLAN_START))
		return check_task_count(j, subject, err);
	if (!sw_streq(item->action, PLAN_UPDATE))
		return check_subject(j, subject, err);
	const struct spec_changes changes =
		spec_changes_find(store_service(d->store, new->id)->spec, new->spec);
	bool is_forced =
		deployment_get_note(d, new->id).renewal == PB__PLAN_REASON__PLAN_REASON_FORCED;

	if (changes.replicas)
		return check_subject(j, subject, err) ?: check_task_count(j, subject, err);
	return changes_what_runs(changes) || is_forced ? check_subject(j, subject, err) : 0;
}

/* Routes change only with their services, and a deploy takes nothing from a volume. */
static int check_item(const struct judge *j, const struct deployment *d, const Pb__PlanItem *item,
		      struct sw_error *err)
{
	static const Pb__Kind kinds[] = {PB__KIND__KIND_NETWORK, PB__KIND__KIND_SECRET,
					 PB__KIND__KIND_CONFIG, PB__KIND__KIND_STACK};

	if (sw_streq(item->kind, PLAN_SERVICE))
		return check_service(j, d, item, err);
	for (size_t i = 0; i < SW_COUNT(kinds); i++)
		if (sw_streq(item->kind, store_kinds[kinds[i]].name))
			return check_subject(
				j, (struct deploy_subject){d->spec->name, kinds[i], item->name},
				err);
	return 0;
}

int overtaking_check_deploy(const struct deployment *d, struct sw_error *err)
{
	const Pb__DeployTurn *turn = d->request->turn;
	const struct judge j = {d->control, turn, number_of(d->control, turn)};

	for (size_t i = 0; i < d->reply->n_plan; i++)
		if (check_item(&j, d, d->reply->plan[i], err) != 0)
			return err->code;
	return 0;
}

static bool takes_name_from_another(const struct store *store, const Pb__ImageAddNamesRequest *r)
{
	for (size_t i = 0; i < r->n_names; i++) {
		const Pb__Image *holder = ctl_find_image(store, r->names[i]);

		if (holder != NULL && !sw_streq(holder->image_id, r->image_id))
			return true;
	}
	return false;
}

/* A limited operator's images have no names of the cluster's. The latest build counts instead. */
static bool supersedes_a_build(const struct store *store, const Pb__ImageAddNamesRequest *r)
{
	const Pb__Image *latest = image_owners_find_latest(store, r->owner);

	return latest != NULL && !sw_streq(latest->image_id, r->image_id);
}

int overtaking_check_image(const struct control *c, const Pb__ImageAddNamesRequest *r,
			   struct sw_error *err)
{
	if (r->turn == NULL || r->owner == NULL)
		return 0;
	if (!takes_name_from_another(c->env.store, r) && !supersedes_a_build(c->env.store, r))
		return 0;
	const struct judge j = {c, r->turn, number_of(c, r->turn)};
	struct deploy_subject subject = {r->owner->project, PB__KIND__KIND_SERVICE,
					 r->owner->service};

	if (check_subject(&j, subject, err) != 0)
		return err->code;
	/* The later deploy may have named its own image, and not have been applied yet. */
	subject.kind = PB__KIND__KIND_IMAGE;
	return j.number != 0 ? check_subject(&j, subject, err) : 0;
}

/* ---- claiming ---- */

struct claimant {
	struct deploy_order *order;
	const char *stack;
	struct deploy_claim claim;
};

static void claim(const struct claimant *who, Pb__Kind kind, const char *name)
{
	deploy_order_claim(who->order, (struct deploy_subject){who->stack, kind, name},
			   &who->claim);
}

static void claim_selected_services(const struct claimant *who, const Pb__StackApplyRequest *r)
{
	struct sw_strmap unselected = {0};

	for (size_t i = 0; i < r->n_unselected; i++)
		sw_strmap_set(&unselected, r->unselected[i], NULL);
	for (size_t i = 0; i < r->spec->n_services; i++) {
		const char *name = spec_declared_name(r->spec->services[i]);

		if (!sw_strmap_has(&unselected, name))
			claim(who, PB__KIND__KIND_SERVICE, name);
	}
	sw_strmap_fini(&unselected, NULL);
}

/* A deploy that keeps the deployed specs has no opinion on the services that it leaves as they are. */
static void claim_changed_services(const struct claimant *who, const Pb__StackApplyReply *reply)
{
	for (size_t i = 0; i < reply->n_plan; i++) {
		const Pb__PlanItem *item = reply->plan[i];

		if (plan_item_is(item, PLAN_SERVICE, PLAN_CREATE) ||
		    item->reason == PB__PLAN_REASON__PLAN_REASON_SCALED)
			claim(who, PB__KIND__KIND_SERVICE, item->name);
	}
}

static void claim_deploy(const struct claimant *who, const Pb__StackApplyRequest *r,
			 const Pb__StackApplyReply *reply)
{
	const Pb__StackSpec *spec = r->spec;

	if (r->prune) {
		deploy_order_claim_stack(who->order, who->stack, r->unselected, r->n_unselected,
					 &who->claim);
		return;
	}
	for (size_t i = 0; i < spec->n_networks; i++)
		claim(who, PB__KIND__KIND_NETWORK, spec->networks[i]->name);
	for (size_t i = 0; i < spec->n_secrets; i++)
		claim(who, PB__KIND__KIND_SECRET, spec->secrets[i]->name);
	for (size_t i = 0; i < spec->n_configs; i++)
		claim(who, PB__KIND__KIND_CONFIG, spec->configs[i]->name);
	if (r->intent != NULL && r->intent->recreate == PB__RECREATE__RECREATE_NONE)
		claim_changed_services(who, reply);
	else
		claim_selected_services(who, r);
	if (r->n_unselected == 0) /* the backups and standbys of all its volumes */
		claim(who, PB__KIND__KIND_STACK, spec->name);
}

static void record_stack_write(const struct control *c, struct claimant *who,
			       const ProtobufCMessage *request, const ProtobufCMessage *reply)
{
	if (request->descriptor != &pb__stack_apply_request__descriptor) {
		who->claim.number = number_of(c, /* turn */ NULL);
		if (request->descriptor != &pb__stack_rollback_request__descriptor)
			who->claim.cause = CLAIM_REMOVAL;
		deploy_order_claim_stack(who->order, who->stack, NULL, 0, &who->claim);
		return;
	}
	const Pb__StackApplyRequest *r = (const Pb__StackApplyRequest *)request;

	who->claim.number = number_of(c, r->turn);
	if (who->claim.number != 0)
		claim_deploy(who, r, (const Pb__StackApplyReply *)reply);
}

static void record_service_write(const struct control *c, struct claimant *who, uint64_t id,
				 enum claim_cause cause)
{
	const Pb__Service *s = store_service(c->env.store, id);
	const Pb__Stack *stack = store_stack(c->env.store, s->stack_id);
	bool is_about_tasks = cause == CLAIM_SCALE || cause == CLAIM_STOP;

	if (stack == NULL || s->one_off)
		return;
	who->stack = stack->name;
	who->claim.number = number_of(c, /* turn */ NULL);
	who->claim.cause = cause;
	claim(who, is_about_tasks ? PB__KIND__KIND_TASK : PB__KIND__KIND_SERVICE, s->spec->name);
}

/* Unlike a deploy, this claims only what it changes: programs repeat such calls every few minutes. */
static void record_edited_service(const struct control *c, struct claimant *who,
				  const struct store_tx *tx, uint64_t id)
{
	const Pb__Service *new = store_tx_get(tx, PB__KIND__KIND_SERVICE, id);
	const struct spec_changes changes =
		spec_changes_find(store_service(c->env.store, id)->spec, new->spec);

	if (changes_what_runs(changes))
		record_service_write(c, who, id, CLAIM_UPDATE);
	else if (changes.replicas)
		record_service_write(c, who, id, CLAIM_SCALE);
}

static void record_action(const struct control *c, struct claimant *who,
			  const Pb__ServiceActionRequest *r, const Pb__ServiceActionReply *reply)
{
	if (r->action == PB__TASK_ACTION__TASK_ACTION_STOP)
		record_service_write(c, who, reply->service_id, CLAIM_STOP);
}

static void record_named_image(const struct control *c, struct claimant *who,
			       const Pb__ImageAddNamesRequest *r)
{
	if (r->turn == NULL || r->owner == NULL || !rights_cover(c->writer, r->owner->project))
		return;
	who->stack = r->owner->project;
	who->claim.number = number_of(c, r->turn);
	if (who->claim.number != 0)
		claim(who, PB__KIND__KIND_IMAGE, r->owner->service);
}

void overtaking_record(struct control *c, const struct store_tx *tx,
		       const struct ctl_write_method *w, const ProtobufCMessage *request,
		       const ProtobufCMessage *reply)
{
	struct claimant who = {order_of(c), overtaking_stack_of(c->env.store, w, request)};

	snprintf(who.claim.actor, sizeof who.claim.actor, "%s", c->writer->name);
	if (who.stack != NULL)
		record_stack_write(c, &who, request, reply);
	else if (w->build == ctl_tx_for_service_remove)
		record_service_write(c, &who, ((const Pb__IdReply *)reply)->id, CLAIM_REMOVAL);
	else if (w->build == ctl_tx_for_service_update || w->build == ctl_tx_for_service_scale)
		record_edited_service(c, &who, tx, ((const Pb__IdReply *)reply)->id);
	else if (w->build == ctl_tx_for_service_action)
		record_action(c, &who, (const Pb__ServiceActionRequest *)request,
			      (const Pb__ServiceActionReply *)reply);
	else if (w->build == ctl_tx_for_image_add_names)
		record_named_image(c, &who, (const Pb__ImageAddNamesRequest *)request);
	deploy_order_trim(who.order);
}
