#include "proto/container/grace_period.h"

#include "base/mem.h"

#include <sys/param.h>

enum { DEFAULT_MS = 10000 };

uint64_t grace_period_ms(const Pb__TaskSpec *task)
{
	const Pb__ContainerSpec *c = task != NULL ? task->container : NULL;

	if (c != NULL && c->_stop_grace_case == PB__CONTAINER_SPEC___STOP_GRACE_STOP_GRACE_MS)
		return c->stop_grace_ms;
	return DEFAULT_MS;
}

uint64_t grace_period_in_update_ms(const Pb__TaskSpec *own, const Pb__TaskSpec *present)
{
	return MAX(grace_period_ms(own), grace_period_ms(present));
}

char *grace_describe_kill(uint64_t period_ms)
{
	return sw_asprintf("killed at the end of its grace period of %g s",
			   (double)period_ms / 1000);
}
