/* Turns the losses of a review into risks, warnings, and records for `status`. */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

static char *describe(const struct data_review *r, const struct loss *l)
{
	const char *node = review_node_name(store_tx_get_store(r->tx), l->node_id);
	sw_autofree char *from = member_display_name(l->from);
	sw_autofree char *whose = NULL;

	if (!sw_streq(l->heir, l->place->service))
		whose = sw_asprintf("the files of %s", l->place->service);
	else if (!sw_streq(l->target, l->place->target))
		whose = sw_asprintf("its files from %s", l->place->target);
	else
		whose = sw_strdup(l->is_older ? "its latest files" : "its files");
	if (l->replacement == NULL)
		return sw_asprintf("service %s has no volume at %s, but %s are in \"%s\" on %s",
				   l->heir, l->target, whose, from, node);
	bool has_files = l->is_older || (l->place->is_part && l->to != NULL && *l->to == '/');
	const char *outcome = has_files                                   ? "gets other files"
			      : l->to != NULL && !tie_is_host_path(l->to) ? "starts empty"
									  : "loses its files";

	return sw_asprintf("service %s %s at %s: it now mounts %s, but %s are in \"%s\" on %s",
			   l->heir, outcome, l->target, l->replacement, whose, from, node);
}

/* Returns NULL if the data can be carried. */
static char *advise(const struct loss *l)
{
	sw_autofree char *from = member_display_name(l->from);

	sw_autofree char *to = member_display_name(l->to ?: "VOLUME");

	if (l->keeper_is_orphan)
		return sw_asprintf(
			"if %s is %s under a new name, deploy with --remove-orphans (for a "
			"stack, --prune) and --carry %s=%s",
			l->heir, l->place->service, from, to);
	if (l->keeper != NULL)
		return sw_asprintf("the service %s continues to use them; to carry them along, "
				   "change that service in the same deploy",
				   l->keeper);
	if (l->is_guess && l->can_carry && !l->has_rival)
		return sw_asprintf(
			"if %s takes the place of %s and can read its files, add --carry %s",
			l->heir, l->place->service, from);
	if (l->can_carry && !l->has_rival)
		return NULL;
	const char *hint = l->replacement == NULL ? ". " SCRATCH_HINT : "";

	if (volume_name_is_anonymous(l->from))
		return sw_asprintf(
			"to keep them, mount a named volume at %s, and carry them there%s",
			l->place->target, hint);
	return sw_asprintf("to keep them, mount \"%s\" at %s again%s", from, l->place->target,
			   hint);
}

/* Data that only readers or an orphan are left with is as good as lost to the project. */
static bool loses_last_user(const struct loss *l)
{
	return l->keeper == NULL || l->keeper_is_orphan ||
	       (l->keeper_only_reads && l->place->n_writers > 0);
}

/* One pass of the leader may roll back services of several stacks. A new stack has no object yet. */
static const char *stack_of_heir(const struct data_review *r, const struct loss *l)
{
	const Pb__Service *heir = store_tx_get(r->tx, PB__KIND__KIND_SERVICE, l->heir_id);
	const Pb__Stack *stack = store_tx_get(r->tx, PB__KIND__KIND_STACK, heir->stack_id);

	return stack != NULL ? stack->name : r->stack;
}

/* A carry is only offered if it replaces no written data, and gives no program another one's files. */
static void add_reservation(struct data_review *r, const struct loss *l, struct risk *risk)
{
	const Pb__TwoSets *sets = risk->owned_sets;
	const Pb__VolumeCopy *other =
		copies_find_for_slot(r->tx, l->to, l->heir_id, l->place->slot);
	sw_autofree char *from = tie_quote(l->from),
			 *look = left_behind_look_command(sets->project);

	if (other != NULL && review_copy_is_written(r, other)) {
		risk->owned_advice = sw_asprintf(
			"nothing is deleted, and afterward \"%s\" shows both sets of files", look);
	} else if (*sets->other->image != 0 &&
		   !sw_streq(sets->other->image, sets->mounted->image)) {
		risk->owned_advice = sw_asprintf("if %s can read the files that %s wrote, add "
						 "\"--carry %s\" to take them along",
						 sets->mounted->image, sets->other->image, from);
		risk->can_carry = true;
	}
}

static void add_risk(struct data_review *r, const struct loss *l, char *owned_text,
		     char *owned_advice)
{
	struct risk risk = {PB__RISK_KIND__RISK_HIDDEN_DATA,
			    l->heir,
			    l->from,
			    l->node_id,
			    owned_text,
			    owned_advice,
			    .is_guess = l->is_guess};
	const Pb__Service *heir = store_tx_get(r->tx, PB__KIND__KIND_SERVICE, l->heir_id);
	const Pb__VolumeCopy *hidden = copies_find(r->tx, l->from, l->node_id);

	if (hidden != NULL) {
		risk.owned_sets = left_behind_describe_sets(r->tx, hidden, l->place, heir, l->to);
		msg_set_str(&risk.owned_sets->project, stack_of_heir(r, l));
	}
	if (hidden != NULL && risk.owned_advice == NULL)
		add_reservation(r, l, &risk);
	review_add_risk(r, risk);
}

static void report_loss(struct data_review *r, const struct loss *l)
{
	sw_autofree char *text = describe(r, l), *advice = advise(l);

	if (loses_last_user(l)) {
		if (!l->is_superseded)
			add_risk(r, l, take_ptr(&text), take_ptr(&advice));
		left_behind_record(r->tx, stack_of_heir(r, l), l);
		return;
	}
	/* A service that merely stops sharing a volume has not started anything anew. */
	if (l->to != NULL && !l->is_superseded)
		review_warn(r, sw_asprintf("%s; %s", text, advice));
}

void loss_report_for_one_off(struct data_review *r, const struct loss *l)
{
	/* A task may do without some of its service's mounts, as long as nothing starts anew. */
	if (!l->is_written || l->is_superseded || l->to == NULL)
		return;
	/* Mounting the data again is no advice, since the command may start a second database on it. */
	char *advice =
		sw_strdup("if you chose other data on purpose, as with -v, continue: those files "
			  "stay as they are. Otherwise, deploy the service first and carry them");

	review_add_risk(r, (struct risk){PB__RISK_KIND__RISK_HIDDEN_DATA, l->heir, l->from,
					 l->node_id, describe(r, l), advice});
}

void review_record_losses(struct data_review *r)
{
	for (size_t i = 0; i < r->losses.n; i++) {
		const struct loss *l = &r->losses.items[i];

		if (l->is_written && !l->is_carried)
			report_loss(r, l);
	}
}
