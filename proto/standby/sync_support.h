/** Whether a node can hold a half of a SyncDisk, by its own word. */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

/**
 * Checks for the kernel module, the programs, and room for `n_bytes` more. The message names the node
 * and the remedy. `d` may be NULL.
 */
int sync_support_check(const Pb__NodeDescription *d, uint64_t n_bytes,
		       struct sw_error *err) SW_MUST_CHECK;
