/** Downloads the URLs in a Dockerfile's ADD instructions. */
#pragma once

#include "base/error.h"

#include <stdatomic.h>
#include <stddef.h>

/**
 * Downloads a URL into memory, and fails if it is larger than `max` bytes. Blocks until the
 * download ends or *cancel is set. The caller frees *ret.
 */
int bld_fetch(const char *url, size_t max, const atomic_bool *cancel, char **ret, size_t *ret_n,
	      struct sw_error *err) SW_MUST_CHECK;
