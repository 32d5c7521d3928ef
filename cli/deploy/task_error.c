#include "cli/deploy/task_error.h"

#include "proto/condition/texts.h"

int task_error_set(const char *service, const char *message, struct sw_error *err)
{
	if (hook_exit_status(message) != 0) /* this begins in Compose's words */
		return sw_fail(err, SW_EPRECOND, "%s hook exited with status %d (%s)", service,
			       hook_exit_status(message), message);
	return sw_fail(err, SW_EPRECOND, "service %s: %s", service, message);
}
