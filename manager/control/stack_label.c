/*
 * Docker's clients create and remove the objects of a stack one by one, and identify the stack only
 * by a label on each object. The stack's own record is therefore created along with the first such
 * object, and is removed along with the last.
 *
 * One write must not add an object to a stack while another write removes that stack for being
 * empty. To prevent this, ctl_find_or_create_stack and ctl_remove_stack_if_empty mark the record as
 * edited even if nothing in it changes. The two writes then conflict, and one of them is retried.
 */
#include "manager/control/internal.h"

#include "manager/control/deploy/last_deploy.h"
#include "proto/container.h"
#include "proto/msg.h"

int ctl_find_or_create_stack(struct control *c, struct store_tx *tx, Pb__KeyValue *const *labels,
			     size_t n_labels, uint64_t *ret_id, struct sw_error *err)
{
	const char *name = msg_kv_get(labels, n_labels, STACK_LABEL);
	Pb__Stack *s;

	*ret_id = 0;
	if (name == NULL || ctl_check_name("stack", name, NULL) != 0)
		return 0;
	if (ctl_find_by_name(tx, PB__KIND__KIND_STACK, name, ret_id) == 0) {
		s = store_tx_edit(tx, PB__KIND__KIND_STACK, *ret_id);
		return s->removing
			       ? sw_fail(err, SW_EUNAVAIL, "stack %s is still being removed", name)
			       : 0;
	}
	s = msg_new(&pb__stack__descriptor);
	s->id = *ret_id = ctl_new_id(c);
	msg_set_str(&s->name, name);
	store_tx_create(tx, PB__KIND__KIND_STACK, s);
	return 0;
}

static bool has_remaining_services(const struct store_tx *tx, uint64_t stack_id)
{
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     (s = store_next_stack_service(store_tx_get_store(tx), stack_id, &it)) != NULL;)
		if (!((const Pb__Service *)store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id))
			     ->removing)
			return true;
	return false;
}

/* Ignores retired objects, because they will be deleted as soon as they are unused. */
static bool has_remaining_objects(const struct store_tx *tx, Pb__Kind kind, uint64_t stack_id)
{
	struct store_iter it = {0};

	for (const struct store_object *committed;
	     (committed = store_next(store_tx_get_store(tx), kind, &it)) != NULL;) {
		const struct store_object *object = store_tx_get(tx, kind, committed->id);

		if (object != NULL && store_stack_id_of(kind, object) == stack_id &&
		    !store_object_is_retired(kind, object))
			return true;
	}
	return false;
}

void ctl_remove_stack_if_empty(struct store_tx *tx, uint64_t stack_id)
{
	Pb__Stack *s;

	if (store_tx_get(tx, PB__KIND__KIND_STACK, stack_id) == NULL)
		return;
	s = store_tx_edit(tx, PB__KIND__KIND_STACK, stack_id);
	s->removing |= !has_remaining_services(tx, stack_id) &&
		       !has_remaining_objects(tx, PB__KIND__KIND_NETWORK, stack_id) &&
		       !has_remaining_objects(tx, PB__KIND__KIND_SECRET, stack_id) &&
		       !has_remaining_objects(tx, PB__KIND__KIND_CONFIG, stack_id);
	if (s->removing)
		last_deploy_remember(tx, stack_id);
}
