/**
 * Builds a container's capability list and seccomp profile from Docker's defaults, as JSON for the
 * OCI config. Also parses signal names. Does no I/O.
 */
#pragma once

#include "base/error.h"

#include <jansson.h>
#include <stdint.h>

/**
 * Computes a container's capabilities, as a JSON list of names. Starts with Docker's default set
 * (or with all capabilities, if `privileged` is set), and applies the lists `cap_add` and
 * `cap_drop`. Each entry of those lists is either "ALL" or a name such as "NET_ADMIN" or
 * "CAP_NET_ADMIN". Returns SW_EINVAL for an unknown name.
 *
 * The result is limited to `host_caps`, a bit mask of the capabilities that the host can grant.
 * Naming any other capability in `cap_add` is an error.
 */
int rt_resolve_caps(char *const *cap_add, size_t n_add, char *const *cap_drop, size_t n_drop,
		    bool privileged, uint64_t host_caps, json_t **ret,
		    struct sw_error *err) SW_MUST_CHECK;

/** The capability bounding set of this process, as a bit mask. */
uint64_t rt_host_caps(void);

/** Returns the linux.seccomp object of config.json for a container with the capabilities `caps`. */
json_t *rt_seccomp_profile(const json_t *caps);
