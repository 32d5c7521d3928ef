/*
 * Only a new stack is compared with what `down` has removed, and with the project's former name. If
 * its first deploy leaves out some services, as `run` does, later ones must finish that comparison.
 */
#include "manager/data/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/heirs.h"
#include "proto/msg.h"

static const Pb__Stack *find_stored_stack(const struct data_review *r)
{
	return (const Pb__Stack *)store_find_by_name(store_tx_get_store(r->tx),
						     PB__KIND__KIND_STACK, r->stack);
}

int64_t review_find_end_of_down(const struct data_review *r)
{
	const Pb__Stack *stack = find_stored_stack(r);

	if (stack == NULL)
		return *r->stack != 0 ? INT64_MAX : -1;
	return stack->is_incomplete ? stack->created_ms : -1;
}

static bool is_deployed(const struct data_review *r, const char *name)
{
	const Pb__Stack *stack = (const Pb__Stack *)store_find_by_name(store_tx_get_store(r->tx),
								       PB__KIND__KIND_STACK, name);

	return stack != NULL && !stack->removing;
}

/* A stack that is still deployed keeps its records. former_stacks.c judges that case. */
static bool is_former_stack(const struct data_review *r, const char *stack)
{
	for (size_t i = 0; r->terms != NULL && i < r->terms->n_former_stacks; i++)
		if (*stack != 0 && sw_streq(r->terms->former_stacks[i], stack))
			return !is_deployed(r, stack);
	return false;
}

/* A project that is renamed again brings along what it had from the name before. */
static bool is_of_former_stack(const struct data_review *r, const Pb__DataPlace *p)
{
	return is_former_stack(r, p->stack) || is_former_stack(r, p->later_stack);
}

bool review_owns_place(const struct data_review *r, const Pb__DataPlace *p)
{
	bool is_inherited =
		!r->is_scoped && *p->later_stack != 0 && sw_streq(p->later_stack, r->stack);

	return sw_streq(p->stack, r->stack) || is_inherited || is_of_former_stack(r, p);
}

bool review_leaves_out_namesake(const struct data_review *r, const Pb__DataPlace *p)
{
	sw_autofree char *name = sw_asprintf("%s_%s", r->stack, service_key(p->stack, p->service));

	return review_leaves_out(r, name);
}

static Pb__VolumeCopy *edit_copy(const struct data_review *r, uint64_t id)
{
	return store_tx_edit(r->tx, PB__KIND__KIND_VOLUME_COPY, id);
}

static void pass_on_places(const struct data_review *r, const Pb__VolumeCopy *c)
{
	if (c->hidden_from != NULL && is_of_former_stack(r, c->hidden_from))
		msg_set_str(&edit_copy(r, c->id)->hidden_from->later_stack, r->stack);
	for (size_t i = 0; i < c->n_former_places; i++)
		if (is_of_former_stack(r, c->former_places[i]))
			msg_set_str(&edit_copy(r, c->id)->former_places[i]->later_stack, r->stack);
}

/* The client looks for a former name only while the stack is new. */
static void pass_on_former_stacks(const struct data_review *r)
{
	struct store_iter it = {0};

	if (r->terms == NULL || r->terms->n_former_stacks == 0)
		return;
	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(r->tx), PB__KIND__KIND_VOLUME_COPY, &it)) !=
	     NULL;) {
		const Pb__VolumeCopy *c = store_tx_get(r->tx, PB__KIND__KIND_VOLUME_COPY, o->id);

		if (c != NULL)
			pass_on_places(r, c);
	}
}

void review_record_partial(struct data_review *r, uint64_t stack_id)
{
	if (r->is_rollback)
		return;
	const Pb__Stack *old = find_stored_stack(r);
	bool was_incomplete = old != NULL && old->is_incomplete;
	bool is_partial = r->unselected != NULL && r->unselected->n_entries > 0;
	bool is_incomplete = is_partial && (old == NULL || was_incomplete);

	if (is_incomplete != was_incomplete)
		((Pb__Stack *)store_tx_edit(r->tx, PB__KIND__KIND_STACK, stack_id))->is_incomplete =
			is_incomplete;
	pass_on_former_stacks(r);
}
