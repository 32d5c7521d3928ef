/**
 * A stray is the directory of a half that the agent can't use, because its record or its file system
 * can't be read. It may have writes that no other node has, so only an operator deletes it. These
 * functions block.
 */
#pragma once

#include "base/error.h"
#include "proto/volume.pb-c.h"

/** Returns the record of `disks_dir`/`entry`, or NULL if that is no usable half. The caller frees it. */
Pb__SyncRecord *half_read_record(const char *disks_dir, const char *entry);
/** Renames the directory, durably, and leaves an empty one in its place. */
int half_set_aside(const char *dir, struct sw_error *err) SW_MUST_CHECK;
/** Makes way for a new half. Deletes only what is known to have no record, and so was never used. */
int half_clear_dir(const char *dir, struct sw_error *err) SW_MUST_CHECK;
/** Begins the node's alert about strays, or ends it if there are none. */
void half_report_strays(const char *disks_dir);
