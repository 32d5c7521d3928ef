/**
 * Builds an event's machine-readable attributes, which describe how an object changed. The
 * keys are Docker's, such as "replicas.old" and "replicas.new". This module does no I/O.
 */
#pragma once

#include "manager/store/store.h"

/**
 * Describes the change from `old` to `new` by adding attributes to `e`. `old` is NULL if the object
 * was created, and `new` is NULL if it was removed. Both are NULL if the event has no object.
 */
void event_add_attributes(Pb__Event *e, const struct store_object *old,
			  const struct store_object *new);
