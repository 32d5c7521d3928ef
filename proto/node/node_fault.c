#include "proto/node/node_fault.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

static bool implies(Pb__NodeFault found, Pb__NodeFault asked)
{
	bool is_of_disk = found == PB__NODE_FAULT__FAULT_DISK_FAILED ||
			  found == PB__NODE_FAULT__FAULT_DISK_FULL;

	return found == asked || (is_of_disk && asked == PB__NODE_FAULT__FAULT_NO_TASKS);
}

static const char *read_old_field(const Pb__NodeDescription *d, Pb__NodeFault fault)
{
	switch (fault) {
	case PB__NODE_FAULT__FAULT_DISK_FULL:
		return d->disk_full ? d->problem : "";
	case PB__NODE_FAULT__FAULT_NO_TASKS:
		return d->problem;
	case PB__NODE_FAULT__FAULT_NO_NETWORK:
		return d->network_error;
	case PB__NODE_FAULT__FAULT_NO_HTTP:
		return d->http_error;
	default:
		return "";
	}
}

const char *node_fault(const Pb__NodeDescription *d, Pb__NodeFault fault)
{
	SW_ASSERT(fault != PB__NODE_FAULT__FAULT_NONE);
	if (d == NULL)
		return NULL;
	for (size_t i = 0; i < d->n_troubles; i++)
		if (implies(d->troubles[i]->fault, fault))
			return d->troubles[i]->detail;
	return sw_is_empty(read_old_field(d, fault)) ? NULL : read_old_field(d, fault);
}

const char *node_fault_phrase(const Pb__NodeDescription *d, Pb__NodeFault fault,
			      const char *fallback)
{
	for (size_t i = 0; d != NULL && i < d->n_troubles; i++)
		if (d->troubles[i]->fault == fault)
			return d->troubles[i]->phrase;
	return fallback;
}

static void fill_old_field(const Pb__NodeDescription *d, Pb__NodeFault fault, char **field)
{
	if (**field == 0)
		msg_set_str(field, node_fault(d, fault) ?: "");
}

void node_faults_fill_old_fields(Pb__NodeDescription *d)
{
	fill_old_field(d, PB__NODE_FAULT__FAULT_NO_TASKS, &d->problem);
	fill_old_field(d, PB__NODE_FAULT__FAULT_NO_NETWORK, &d->network_error);
	fill_old_field(d, PB__NODE_FAULT__FAULT_NO_HTTP, &d->http_error);
	d->disk_full = node_fault(d, PB__NODE_FAULT__FAULT_DISK_FULL) != NULL;
}
