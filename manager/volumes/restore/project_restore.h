/** Begins the restore of a project. joint_restore.c takes it from there. */
#pragma once

#include "manager/store/tx.h"

/** A dry run leaves `tx` as it is. */
int project_restore_request(struct store_tx *tx, const Pb__StackRestoreRequest *r,
			    Pb__StackRestoreReply *reply, struct sw_error *err) SW_MUST_CHECK;
/** The same without the check that the doubts were accepted, which is left to the caller. */
int project_restore_begin(struct store_tx *tx, const Pb__StackRestoreRequest *r,
			  Pb__StackRestoreReply *reply, struct sw_error *err) SW_MUST_CHECK;
