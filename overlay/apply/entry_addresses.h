/**
 * Keeps the cluster's entry addresses on the host's loopback interface, so that a node accepts their
 * traffic as soon as a provider sends it there.
 */
#pragma once

#include "base/error.h"

/** The label of such an IPv4 address ends with this, as does that of keepalived's. */
#define ENTRY_INTERFACE_SUFFIX ":entry"

/**
 * Adds the addresses of the string vector `wanted`, and removes those that an earlier call has added
 * and that are no longer wanted. The file at `record_path` lists them, and must last until the host
 * reboots. After an error, the other addresses are still dealt with. It blocks.
 */
int entry_addresses_apply(const char *record_path, char *const *wanted,
			  struct sw_error *err) SW_MUST_CHECK;
