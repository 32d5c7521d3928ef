/**
 * A deploy of some of a project's services names the others as "unselected", and sends their specs as
 * the client last saw them. Another deploy may have changed them since.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/control.pb-c.h"

/**
 * Returns the request's services, with the stored spec in place of each unselected one. The result
 * is a stack spec that has nothing but these services; the caller frees it.
 */
Pb__StackSpec *unselected_refresh(const struct store *store, const Pb__StackApplyRequest *r);
