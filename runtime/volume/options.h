/**
 * Handles the options of the local volume driver. For example, an NFS volume could have the options
 * "type=nfs", "o=addr=10.0.0.1,ro" and "device=:/path".
 */
#pragma once

#include "base/error.h"

/**
 * Returns SW_EINVAL if the options are invalid. `options` is a NULL-terminated list, or NULL for a
 * volume that is just a local directory.
 */
int vol_options_check(char *const *options, struct sw_error *err) SW_MUST_CHECK;
/** Returns the option "device", or "". */
const char *vol_options_device(char *const *options);
/** Mounts the volume at `path`. A network mount blocks until the server answers. */
int vol_mount_with_options(char *const *options, const char *path,
			   struct sw_error *err) SW_MUST_CHECK;
