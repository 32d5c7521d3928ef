/**
 * Holds the calls about single services to their stack's scope of ports (proto/deploy/port_scope.h).
 * A deploy applies the scope as part of its merge.
 */
#pragma once

#include "manager/control/internal.h"

/** Returns the config that holds the stack's scope, or NULL. `stack` may be NULL. */
const Pb__Config *adopted_ports_find(const struct store *store, const char *stack);
/** Returns the name of the stack with this ID, or NULL. */
const char *adopted_ports_stack_name(const struct store *store, uint64_t stack_id);
/**
 * Narrows the ports of `spec`, which need not have been checked. If that changes it, adds a
 * warning to `reply`. `stack` and `spec` may be NULL.
 */
int adopted_ports_narrow(const struct control *c, const char *stack, Pb__ServiceSpec *spec,
			 Pb__IdReply *reply, struct sw_error *err) SW_MUST_CHECK;
/**
 * A failed update goes back by itself, and must not open a port again that the update has closed.
 * So this narrows the previous spec of the editable service, and gives that spec a new revision.
 */
void adopted_ports_narrow_previous(struct control *c, struct store_tx *tx, Pb__Service *s);
