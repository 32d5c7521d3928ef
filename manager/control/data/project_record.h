/** The record of what a stack's relative bind sources stand for. */
#pragma once

#include "manager/control/internal.h"

/** Adds the sources to the stack's record. Call this after the services have been written. */
int ctl_put_project(struct control *c, struct store_tx *tx, const Pb__StackSpec *spec,
		    const Pb__Project *sent, struct sw_error *err) SW_MUST_CHECK;
/** Restores the project mounts that a client which does not know of them has left out. */
void ctl_keep_project_mounts(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *new_spec);
/** Sets reply->sent_mounts, so that swarmctl can ask the nodes which files a rollback leaves. */
void ctl_list_sent_mounts(const Pb__StackSpec *spec, Pb__StackApplyReply *reply);
