/** What the managers check and allow under Compose's rules, where Docker has one host's daemon. */
#pragma once

#include "base/error.h"
#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/** Whether any of the stored stack's services follows Compose's rules. */
bool stack_follows_compose(const struct store *store, uint64_t stack_id);

/**
 * Refuses a standalone container that Compose makes for a project that runs here as a stack. It
 * would share the volumes of the container that it is meant to replace.
 */
int compose_check_container(const struct store *store, const Pb__ServiceSpec *spec,
			    struct sw_error *err) SW_MUST_CHECK;
/** The reverse: refuses a new stack while Compose has containers of the same project. */
int compose_check_new_stack(const struct store *store, const Pb__StackSpec *spec,
			    struct sw_error *err) SW_MUST_CHECK;
/** Gives a network its new spec, or fails if its containers would have to be created again. */
int compose_change_network(struct store_tx *tx, const Pb__Network *old, const Pb__NetworkSpec *spec,
			   struct sw_error *err) SW_MUST_CHECK;
/** Warns of volumes and container names that the stack shares with others without saying so. */
void compose_add_warnings(const struct store *store, const Pb__StackSpec *spec,
			  Pb__StackApplyReply *reply);
