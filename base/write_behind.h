/**
 * Lets an event loop replace small files without hanging along with their disk.
 *
 * A thread does the work, and the caller waits for it, so the file is normally there when the call
 * returns. If that takes over a second, this call and the following ones return 0 at once, until
 * the thread has caught up. Meanwhile it keeps only the latest content of each file, and an error
 * becomes a trouble. Nothing is synced. Call these from one thread only.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>

/** The file gets the mode 0600. Fails with SW_EFULL if 64 MiB are waiting already. */
int sw_write_behind(const char *path, const void *data, size_t n,
		    struct sw_error *err) SW_MUST_CHECK;
void sw_remove_behind(const char *path);
