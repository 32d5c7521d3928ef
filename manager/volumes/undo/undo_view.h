/** What people are told about the entries of a project's history (docs/protocols/undo.md#the-list). */
#pragma once

#include "manager/store/store.h"
#include "proto/control.pb-c.h"

/** Says what the entry did, and whether it can be undone. The caller frees the result. */
Pb__HistoryItem *undo_view_describe(const struct store *s, const Pb__DataChange *e);
/** Adds all entries of the project, newest first. */
void undo_view_list(const struct store *s, const char *project, Pb__StackHistoryReply *reply);
/** Returns the entry's `stack undo`, or NULL if that can't work now, or may lack its release. The caller frees the result. */
char *undo_view_advise_undo(const struct store *s, const Pb__DataChange *e);
/** Returns the entry that the group's last operation has made, or NULL. */
const Pb__DataChange *undo_view_find_for_group(const struct store *s, const Pb__VolumeGroup *g);
