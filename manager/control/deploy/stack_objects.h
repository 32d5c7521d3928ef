/**
 * Creates and updates the objects that a stack's spec declares. As in Docker, a stack's existing networks
 * are left unchanged. A secret or config whose content has changed is replaced by a new object, and
 * only the services that use it are updated.
 */
#pragma once

#include "manager/control/deploy/deployment.h"

/** Also prunes, if the request says so. The stack's own record is left to the caller. */
int stack_apply_objects(struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
