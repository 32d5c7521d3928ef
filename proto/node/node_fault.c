#include "proto/node/node_fault.h"

#include "base/assert.h"
#include "base/str.h"

static bool implies(Pb__NodeFault found, Pb__NodeFault asked)
{
	bool is_of_disk = found == PB__NODE_FAULT__FAULT_DISK_FAILED ||
			  found == PB__NODE_FAULT__FAULT_DISK_FULL;

	return found == asked || (is_of_disk && asked == PB__NODE_FAULT__FAULT_NO_TASKS);
}

const char *node_fault(const Pb__NodeDescription *d, Pb__NodeFault fault)
{
	SW_ASSERT(fault != PB__NODE_FAULT__FAULT_NONE);
	if (d == NULL)
		return NULL;
	for (size_t i = 0; i < d->n_troubles; i++)
		if (implies(d->troubles[i]->fault, fault))
			return d->troubles[i]->detail;
	return fault == PB__NODE_FAULT__FAULT_NO_TASKS && !sw_is_empty(d->problem) ? d->problem
										   : NULL;
}

const char *node_fault_phrase(const Pb__NodeDescription *d, Pb__NodeFault fault,
			      const char *fallback)
{
	for (size_t i = 0; d != NULL && i < d->n_troubles; i++)
		if (d->troubles[i]->fault == fault)
			return d->troubles[i]->phrase;
	return fallback;
}
