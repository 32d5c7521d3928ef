/** Removes the services, secrets, configs and networks that a stack's spec no longer declares. */
#pragma once

#include "manager/control/deploy/deployment.h"

void stack_prune(struct deployment *d);
