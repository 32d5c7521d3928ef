/** The part of service_action.c that a deploy uses. */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/** Has the stopped services that the deploy selects started, once their dependencies are met. */
void service_action_start_selected(struct store_tx *tx, const Pb__StackApplyRequest *r,
				   Pb__StackApplyReply *reply);
/** Refuses `no_start`, which makes that function create stopped tasks, where none can be kept. */
int service_action_check_deploy(const struct store *store, const Pb__StackApplyRequest *r,
				struct sw_error *err) SW_MUST_CHECK;
