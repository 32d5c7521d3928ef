/** Downloads the URLs in a Dockerfile's ADD instructions. */
#pragma once

#include "base/error.h"

#include <stdatomic.h>
#include <stddef.h>

/**
 * Downloads the file at `url` into memory. Fails if the file is larger than `max_bytes`. Blocks
 * until the download ends or *cancel is set. The caller frees *ret.
 */
int bld_fetch(const char *url, size_t max_bytes, const atomic_bool *cancel, char **ret,
	      size_t *ret_n, struct sw_error *err) SW_MUST_CHECK;
