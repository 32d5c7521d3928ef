/* The steps of a review, and its list of risks. Each rule has a file of its own. */
#include "manager/data/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/anonymous.h"
#include "manager/data/left_behind.h"
#include "manager/data/secret_names.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/deploy/risk.h"
#include "proto/deploy/spec_changes.h"
#include "proto/msg.h"
#include "proto/replacement.h"

enum { RISKS_MAX = 200 }; /* one more stands for all others */

void data_review_fini(struct data_review *r)
{
	SW_ASSERT(r->changes == NULL);
	msg_cleanup(&r->report);
	losses_fini(&r->losses);
	sw_strmap_fini(&r->images, NULL);
	ordered_map_fini(&r->data);
	ordered_map_fini(&r->risk_keys);
}

const char *review_node_name(const struct store *s, uint64_t node_id)
{
	const struct store_object *n = store_get(s, PB__KIND__KIND_NODE, node_id);

	return n != NULL ? store_object_name(PB__KIND__KIND_NODE, n) : "a removed node";
}

bool review_leaves_out(const struct data_review *r, const char *service)
{
	return r->unselected != NULL && sw_strmap_has(r->unselected, service);
}

bool review_has_in_stack(const struct data_review *r, const Pb__Service *s)
{
	if (!service_has_places(s) || s->removing)
		return false;
	const Pb__Stack *stack = store_stack(store_tx_get_store(r->tx), s->stack_id);

	return stack != NULL && sw_streq(stack->name, r->stack);
}

static bool is_built(const struct data_review *r, const char *service)
{
	for (size_t i = 0; r->intent != NULL && i < r->intent->n_built; i++)
		if (sw_streq(r->intent->built[i], service))
			return true;
	return false;
}

bool review_is_edit(const struct data_review *r, const struct service_change *c)
{
	const struct spec_changes changes = spec_changes_find(c->old->spec, c->new->spec);

	if (changes.digest && is_built(r, c->new->spec->name))
		return true;
	return changes.settings || changes.files || changes.uses;
}

void review_warn(struct data_review *r, char *owned_text)
{
	if (r->warnings != NULL)
		msg_add_str(r->warnings, r->n_warnings, owned_text);
	free(owned_text);
}

/* ---- the list of risks ---- */

/* A new service's ID differs from one plan to the next, so only names go into the key. */
static uint64_t key_of(const struct risk *risk)
{
	sw_autofree char *text = sw_asprintf("%d %s %llx %s", risk->kind, risk->service,
					     (unsigned long long)risk->node_id, risk->data);

	return sw_hash_str(text);
}

static void append_risk(struct data_review *r, const struct risk *risk)
{
	Pb__Risk *item = msg_new(&pb__risk__descriptor);

	item->kind = risk->kind;
	item->key = key_of(risk);
	item->can_carry = risk->can_carry || risk->owned_advice == NULL;
	item->is_guess = risk->is_guess;
	if (risk->owned_sets != NULL)
		item->sets = msg_clone_of(Pb__TwoSets, risk->owned_sets);
	msg_set_str(&item->service, risk->service);
	msg_set_str(&item->data, risk->data);
	msg_set_str(&item->text, risk->owned_text);
	msg_set_str(&item->advice, risk->owned_advice ?: "");
	if (r->is_of_one_service && r->terms != NULL && item->can_carry) {
		sw_autofree char *command = left_behind_look_command(r->stack);
		sw_autofree char *advice = sw_asprintf(
			"nothing is deleted, and afterward \"%s\" shows the choices", command);

		item->can_carry = false;
		msg_set_str(&item->advice, advice);
	}
	msg_add(&r->report->risks, &r->report->n_risks, item);
}

void review_add_risk(struct data_review *r, struct risk risk)
{
	bool is_new = ordered_map_set(&r->risk_keys, ordered_map_id_key(key_of(&risk)), r) == NULL;

	if (is_new && r->report->n_risks < RISKS_MAX)
		append_risk(r, &risk);
	else if (is_new)
		r->n_unlisted_risks++;
	free(risk.owned_text);
	free(risk.owned_advice);
	msg_cleanup(&risk.owned_sets);
}

void review_add_omission(struct data_review *r, struct risk risk)
{
	if (!r->goes_back) {
		review_add_risk(r, risk);
		return;
	}
	if (ordered_map_set(&r->risk_keys, ordered_map_id_key(key_of(&risk)), r) == NULL)
		review_warn(r, sw_asprintf("%s; %s", risk.owned_text, risk.owned_advice));
	free(risk.owned_text);
	free(risk.owned_advice);
}

static bool is_accepted(const Pb__RiskTerms *terms, uint64_t key)
{
	for (size_t i = 0; i < terms->n_accepted; i++)
		if (terms->accepted[i] == key)
			return true;
	return false;
}

bool review_holds(const struct data_review *r)
{
	if (r->terms == NULL)
		return false;
	for (size_t i = 0; i < r->report->n_risks; i++)
		if (!is_accepted(r->terms, r->report->risks[i]->key))
			return true;
	return r->terms->holds && review_wants_facts(r);
}

int review_refuse_certain(const struct data_review *r, struct sw_error *err)
{
	for (size_t i = 0; r->terms == NULL && i < r->report->n_risks; i++) {
		const Pb__Risk *risk = r->report->risks[i];

		if (risk_needs_no_facts(risk->kind) && !risk->is_guess)
			return sw_fail(err, SW_EPRECOND,
				       "nothing was changed: %.250s. To continue anyway, make this "
				       "change with swarmctl, and add --yes",
				       risk->text);
	}
	return 0;
}

static char *describe_as_warning(const struct data_review *r, const Pb__Risk *risk)
{
	if (*risk->advice != 0)
		return sw_asprintf("%s; %s", risk->text, risk->advice);
	if (r->offers_carry_data && losses_offer(&r->losses, risk->data))
		return sw_asprintf("%s. To copy them, deploy with --carry-data", risk->text);
	/* By the time that anybody reads this, the service has written to its new data. */
	sw_autofree char *command = left_behind_look_command(r->stack);

	return sw_asprintf("%s. To see the choices, run: %s", risk->text, command);
}

Pb__RiskReport *review_finish(struct data_review *r)
{
	for (size_t i = 0; r->terms == NULL && i < r->report->n_risks; i++)
		review_warn(r, describe_as_warning(r, r->report->risks[i]));
	if (r->n_unlisted_risks > 0)
		review_warn(r, sw_asprintf("this change has %zu more risks, which are not listed",
					   r->n_unlisted_risks));
	return r->terms != NULL ? take_ptr(&r->report) : NULL;
}

/* ---- the comparison ---- */

static const Pb__Service *if_live(const struct store_object *object)
{
	const Pb__Service *s = (const Pb__Service *)object;

	return service_has_places(s) && !s->removing ? s : NULL;
}

/* A service's row is also written whenever its update makes progress. */
static bool gets_other_tasks(const Pb__Service *old, const Pb__Service *new)
{
	const Pb__ServiceSpec *a = old->spec, *b = new->spec;

	if (old->revision_id != new->revision_id || a->replicas != b->replicas)
		return true;
	if (spec_asks_to_start_first(a) != spec_asks_to_start_first(b))
		return true;
	return a->mode != b->mode || anonymous_policy_of(a->labels, a->n_labels) !=
					     anonymous_policy_of(b->labels, b->n_labels);
}

static void list_changes(struct data_review *r)
{
	struct store_iter it = {0};
	size_t capacity = 0;

	for (struct store_change c; store_tx_next_change(r->tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		const struct service_change change = {if_live(c.old), if_live(c.new)};

		if (change.old == NULL && change.new == NULL)
			continue;
		if (change.old != NULL && change.new != NULL &&
		    !gets_other_tasks(change.old, change.new))
			continue;
		sw_grow(r->changes, capacity, r->n_changes + 1);
		r->changes[r->n_changes++] = change;
	}
}

/* A service that is scaled to 0, or fails to start, would otherwise keep its old image's volumes. */
static void note_new_volumes(struct data_review *r)
{
	for (size_t i = 0; i < r->n_changes; i++) {
		const Pb__Service *old = r->changes[i].old, *s = r->changes[i].new;

		if (s == NULL)
			continue;
		const char *name = s->spec->task->container->image;

		bool has_had_volumes =
			old != NULL &&
			old->n_anonymous_targets + old->n_former_anonymous_targets > 0;

		if (has_had_volumes && !sw_streq(old->spec->task->container->image, name))
			review_ask_image(r, name);
		const Pb__ImageFacts *image = review_peek_image(r, name);

		if (image != NULL)
			anonymous_foresee_targets(r->tx, s->id, image);
	}
}

void review_compare(struct data_review *r)
{
	list_changes(r);
	if (r->n_changes == 0)
		return;
	moved_data_find(r);
	losses_find(r);
	global_losses_find(r);
	former_stacks_find(r);
	empty_returns_find(r);
	second_writers_find(r);
	splits_find(r);
	secret_names_find_lost_edits(r);
	overlaps_find(r);
	newer_backups_find(r);
	left_behind_note_returns(r);
	review_forget_places(r);
	note_new_volumes(r);
	free(take_ptr(&r->changes));
	r->n_changes = 0;
}

void review_compare_containers(struct data_review *r)
{
	list_changes(r);
	loose_data_find(r);
	review_forget_places(r);
	free(take_ptr(&r->changes));
	r->n_changes = 0;
}

/* The task is judged as a new service that is in no transaction, so nothing can be carried to it. */
void review_one_off(struct data_review *r, const Pb__ServiceSpec *spec)
{
	Pb__Service task = PB__SERVICE__INIT;
	struct service_change change = {.new = &task};
	const struct losses of_deploy = r->losses;

	task.id = UINT64_MAX;
	task.spec = (Pb__ServiceSpec *)spec;
	r->changes = &change;
	r->n_changes = 1;
	r->losses = (struct losses){0};
	losses_find_for_one_off(r, &task);
	for (size_t i = 0; i < r->losses.n; i++)
		loss_report_for_one_off(r, &r->losses.items[i]);
	second_writers_find_for_one_off(r, &task);
	former_stacks_find(r);
	review_forget_places(r);
	losses_fini(&r->losses);
	r->losses = of_deploy;
	r->changes = NULL;
	r->n_changes = 0;
}

/* The stack may be going in the same transaction. */
static struct data_review make_plain_review(struct store_tx *tx, uint64_t stack_id)
{
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, stack_id)
					 ?: store_stack(store_tx_get_store(tx), stack_id);

	return (struct data_review){.tx = tx, .stack = stack != NULL ? stack->name : ""};
}

int review_change(struct store_tx *tx, struct change_terms change, Pb__IdReply *reply,
		  struct sw_error *err)
{
	const Pb__Service *service = store_tx_get(tx, PB__KIND__KIND_SERVICE, reply->id);
	sw_auto(data_review) struct data_review r = make_plain_review(tx, service->stack_id);

	r.terms = change.terms;
	r.is_scoped = change.is_scoped;
	r.goes_back = change.goes_back;
	r.is_of_one_service = true;
	r.warnings = &reply->warnings;
	r.n_warnings = &reply->n_warnings;
	if (review_begin(&r, err) != 0)
		return err->code;
	review_compare(&r);
	review_compare_containers(&r);
	review_record_losses(&r);
	review_add_warnings(&r, &reply->id, 1);
	if (change.judge != NULL)
		change.judge(&r, service);
	if (review_refuse_certain(&r, err) != 0)
		return err->code;
	r.report->is_held = review_holds(&r);
	reply->risk_report = review_finish(&r);
	return 0;
}

int review_file_update(struct store_tx *tx, struct sw_error *err)
{
	sw_auto(data_review) struct data_review r = make_plain_review(tx, 0);

	r.report = msg_new(&pb__risk_report__descriptor);
	review_compare_containers(&r);
	if (r.report->n_risks == 0)
		return 0;
	const Pb__Risk *risk = r.report->risks[0];

	return sw_fail(err, SW_EPRECOND, "nothing was changed: %.220s. " LOOSE_DATA_HINT,
		       risk->text, risk->service);
}

void review_quietly(struct store_tx *tx, uint64_t stack_id)
{
	sw_auto(data_review) struct data_review r = make_plain_review(tx, stack_id);

	r.report = msg_new(&pb__risk_report__descriptor);
	review_compare(&r);
	review_record_losses(&r);
}
