/** Compares a stack's volumes with those that it has created, whose driver options can't change. */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/**
 * Refuses a deploy that would mount such a volume with other options, because its nodes would reject
 * the tasks. Warns if the options are only left out. No message shows them: one may be a password.
 */
int volume_options_check_unchanged(const struct store *store, const Pb__StackSpec *stack,
				   Pb__StackApplyReply *reply, struct sw_error *err) SW_MUST_CHECK;
