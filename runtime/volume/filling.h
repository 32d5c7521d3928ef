/**
 * Tells a volume that holds only an image's files from one that a container has written to. When a
 * volume is filled, it gets a digest of the files' names, sizes and times of modification. Owners and
 * modes don't count, because many entry points change them at each start. These functions block.
 */
#pragma once

#include "runtime/volume/volume.h"

#include <stdbool.h>
#include <stdint.h>

/** Notes that the volume was filled from `source_dir`. If that fails, the volume counts as written. */
void vol_note_filling(const struct vol_store *s, const char *name, const char *source_dir);
/** Whether there is such a note. Never true of a volume with options, which a new mount may empty. */
bool vol_was_filled(const struct vol_store *s, const char *name);
/** Whether the note lists any file. */
bool vol_was_given_files(const struct vol_store *s, const char *name);
/**
 * Whether the volume has no files, or just those that it was filled with. Directories, sockets and pipes
 * hold no data. The answer is no after any error, and after the monotonic `deadline_ms`.
 */
bool vol_is_as_filled(const struct vol_store *s, const char *name, uint64_t deadline_ms);
/**
 * Gives a volume to a user if it is as new: empty, root's, and filled by no image. A volume with options
 * is somebody else's directory, and stays as it is.
 */
int vol_give_if_new(struct vol_store *s, const char *name, uint32_t uid, uint32_t gid,
		    struct sw_error *err) SW_MUST_CHECK;
