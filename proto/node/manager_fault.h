/** Sorts the reasons for which a manager stores no entries. */
#pragma once

#include "proto/control.pb-c.h"

#include <stdbool.h>

/** Such a member may have forgotten its votes, so it must never take part under its ID again. */
static inline bool fault_is_loss(Pb__ManagerFault fault)
{
	return fault == PB__MANAGER_FAULT__MANAGER_LOG_LOST ||
	       fault == PB__MANAGER_FAULT__MANAGER_LOG_DAMAGED;
}

static inline bool fault_is_set(Pb__ManagerFault fault)
{
	return fault != PB__MANAGER_FAULT__MANAGER_OK;
}
