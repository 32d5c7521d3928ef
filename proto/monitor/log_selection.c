#include "proto/monitor/log_selection.h"

#include "base/str.h"

bool log_selection_has_service(const Pb__LogSelection *s, const char *service_name)
{
	for (size_t i = 0; s != NULL && i < s->n_services; i++)
		if (sw_streq(s->services[i], service_name))
			return true;
	return s == NULL || s->n_services == 0;
}

bool log_selection_has_task(const Pb__LogSelection *s, const char *service_name, uint32_t slot,
			    uint64_t task_id)
{
	if (s == NULL)
		return true;
	for (size_t i = 0; i < s->n_skipped_task_ids; i++)
		if (s->skipped_task_ids[i] == task_id)
			return false;
	return (s->slot == 0 || s->slot == slot) && log_selection_has_service(s, service_name);
}
