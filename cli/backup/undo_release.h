/** Checks, and later deploys, the release that an undo returns to. */
#pragma once

#include "cli/backup/undo.h"

/**
 * Loads what the release needs, has its images fetched, and returns its dry run, which the caller frees.
 * Fails if any part can't be had.
 */
int undo_release_prepare(struct undo *u, Pb__StackApplyReply **ret,
			 struct sw_error *err) SW_MUST_CHECK;
/** Deploys the release that the plan's operation awaits. */
int undo_release_deploy(const struct undo *u, struct sw_error *err) SW_MUST_CHECK;
