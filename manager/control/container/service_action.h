/** The part of service_action.c that a deploy uses. */
#pragma once

#include "manager/control/deploy/deployment.h"

/** Has the stopped services that the deploy selects started, once their dependencies are met. */
void service_action_start_selected(struct deployment *d);
/** Refuses `no_start`, which makes that function create stopped tasks, where none can be kept. */
int service_action_check_deploy(const struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
