/** Says what an undo would do. */
#pragma once

#include "cli/backup/undo.h"

/** `deploy` is the dry run of the earlier release, or NULL if the release stays. This edits its risks. */
void undo_report_print(const struct undo *u, Pb__StackApplyReply *deploy);
