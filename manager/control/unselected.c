#include "manager/control/unselected.h"

#include "base/mem.h"
#include "manager/control/compose_checks.h"
#include "proto/msg.h"
#include "proto/service_state.h"

/* Only Compose's rules keep a service that the request leaves out; `stack deploy` may prune it. */
static void put_service(Pb__StackSpec *spec, const Pb__ServiceSpec *s)
{
	Pb__ServiceSpec *old = stack_spec_find_service(spec, s->name), *copy;

	if (old == NULL && !stack_spec_follows_compose(spec))
		return;
	copy = msg_clone_of(Pb__ServiceSpec, s);
	for (size_t i = 0; old != NULL && i < spec->n_services; i++)
		if (spec->services[i] == old)
			spec->services[i] = copy;
	if (old == NULL)
		msg_add(&spec->services, &spec->n_services, copy);
	msg_free((ProtobufCMessage *)old);
}

Pb__StackSpec *unselected_refresh(const struct store *store, const Pb__StackApplyRequest *r)
{
	const struct store_object *stack =
		store_find_by_name(store, PB__KIND__KIND_STACK, r->spec->name);
	Pb__StackSpec *fresh = msg_new(&pb__stack_spec__descriptor);

	for (size_t i = 0; i < r->spec->n_services; i++)
		msg_add(&fresh->services, &fresh->n_services,
			msg_clone(&r->spec->services[i]->base));
	for (size_t i = 0; stack != NULL && i < r->n_unselected; i++) {
		const Pb__Service *s = (const Pb__Service *)store_find_by_name(
			store, PB__KIND__KIND_SERVICE, r->unselected[i]);

		if (s != NULL && s->stack_id == stack->id && !s->removing && !s->one_off)
			put_service(fresh, s->spec);
	}
	for (size_t i = 0; i < r->n_unselected; i++) {
		Pb__ServiceSpec *s = stack_spec_find_service(fresh, r->unselected[i]);

		if (s != NULL)
			stack_spec_drop_absent_dependencies(fresh, s);
	}
	return fresh;
}
