/**
 * In Docker, only a running container holds a published port. So a service that has been renamed
 * gets its port at once if the container under its old name has exited or was stopped.
 */
#pragma once

#include "manager/control/deploy/deployment.h"

/** Takes the ports that the deploy's services publish from the stack's orphans that don't run. */
void orphan_ports_release(struct deployment *d);
