/**
 * Compose's policies `always` and `unless-stopped` are both RESTART_ANY. A service label tells them
 * apart for readers of the Docker socket, so a change between them replaces no task. Does no I/O.
 */
#pragma once

#include "proto/dispatch.pb-c.h"

#include <stdbool.h>

#define RESTART_LABEL          "swarm.restart"
#define RESTART_UNLESS_STOPPED "unless-stopped"

/** Whether the file of the task's service has called its policy `unless-stopped`. */
bool restart_label_is_set(const Pb__TaskAssignment *a);
/**
 * Whether `spec` is `deployed` with the label added. Releases before 0.6 did not write the label, so
 * that is what an unchanged file gives after an upgrade.
 */
bool restart_label_is_only_change(const Pb__ServiceSpec *deployed, const Pb__ServiceSpec *spec);
