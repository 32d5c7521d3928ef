/** Tells a host path that containers write to from one that they only read, such as a configuration. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/**
 * Whether a regular file at or below `path`, on the same file system, was modified at `since_ms` or later.
 * A tree that is too large to be looked at every few seconds counts as changed. Blocks.
 */
bool vol_path_has_changed(const char *path, int64_t since_ms);
