/** Docker's default confinement as JSON for the OCI config: capabilities, seccomp, hidden paths.
 * Does no I/O. */
#pragma once

#include "base/error.h"

#include <jansson.h>
#include <stdint.h>

/**
 * The capability names of a container, as a JSON list: Docker's 14 defaults, with `add` and `drop`
 * applied ("NET_ADMIN", "CAP_NET_ADMIN", "ALL"). Returns SW_EINVAL for a name that the kernel does
 * not know. Capabilities that are missing from the bit mask `host` are left out; naming one in
 * `add` is an error.
 */
int rt_caps(char *const *add, size_t n_add, char *const *drop, size_t n_drop, bool privileged,
	    uint64_t host, json_t **ret, struct sw_error *err) SW_MUST_CHECK;

/** The capability bounding set of this process, as a bit mask. */
uint64_t rt_host_caps(void);

/** Returns the config's linux.seccomp object for these capabilities. */
json_t *rt_seccomp(const json_t *caps);

/**
 * Converts "SIGTERM", "TERM", "15" or "RTMIN+3" to a number. Returns 0 if there is no such signal.
 */
int rt_signal_number(const char *name);
