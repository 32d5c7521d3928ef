#include "manager/control/network/adopted_ports.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/deploy/port_scope.h"
#include "proto/msg.h"

const Pb__Config *adopted_ports_find(const struct store *store, const char *stack)
{
	if (stack == NULL)
		return NULL;
	sw_autofree char *name = sw_asprintf(PORT_SCOPE_PREFIX "%s", stack);

	return (const Pb__Config *)store_find_by_name(store, PB__KIND__KIND_CONFIG, name);
}

const char *adopted_ports_stack_name(const struct store *store, uint64_t stack_id)
{
	const Pb__Stack *stack = store_stack(store, stack_id);

	return stack != NULL ? stack->name : NULL;
}

int adopted_ports_narrow(const struct control *c, const char *stack, Pb__ServiceSpec *spec,
			 Pb__IdReply *reply, struct sw_error *err)
{
	const Pb__Config *config = adopted_ports_find(c->env.store, stack);
	sw_automsg Pb__PortScope *scope = NULL;

	if (config == NULL || spec == NULL || spec->task == NULL || !service_spec_has_ports(spec))
		return 0;
	/* This bounds the number of ports, on which the scope's cost depends. */
	if (ctl_check_service(c, spec, err) != 0 ||
	    port_scope_read(config, stack, &scope, err) != 0)
		return err->code;
	if (port_scope_apply(scope, spec))
		msg_add(&reply->warnings, &reply->n_warnings, port_scope_explain(scope, stack));
	return 0;
}

void adopted_ports_narrow_previous(struct control *c, struct store_tx *tx, Pb__Service *s)
{
	const char *stack = adopted_ports_stack_name(c->env.store, s->stack_id);
	sw_automsg Pb__PortScope *scope = NULL;
	struct sw_error damage; /* the next call that publishes a port reports it */

	if (s->prev_spec == NULL || !service_spec_has_ports(s->prev_spec))
		return;
	if (port_scope_read(adopted_ports_find(c->env.store, stack), stack, &scope, &damage) != 0)
		return;
	if (scope == NULL || !port_scope_apply(scope, s->prev_spec))
		return;
	ctl_normalize_ports(s->prev_spec);
	s->prev_revision_id = ctl_new_revision(c, tx, s->id, s->prev_spec, /* parent */ NULL);
}
