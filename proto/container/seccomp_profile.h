/** Seccomp profiles in Docker's format, whose rules can depend on the host and the container. */
#pragma once

#include "base/error.h"
#include "base/json.h"

enum { SECCOMP_PROFILE_MAX_BYTES = 64 << 10 }; /* without white space */

/** What a profile's conditions are compared with. */
struct seccomp_target {
	const char *machine, *kernel; /* as from uname: "x86_64", "6.1.0-9" */
	const json_t *caps;           /* the container's, such as "CAP_CHOWN" */
};

/** Unless `ret_compact` is NULL, it receives the text to store, which the caller frees. */
int seccomp_profile_check(const char *text, char **ret_compact, struct sw_error *err) SW_MUST_CHECK;
/** Returns linux.seccomp for an OCI configuration, or NULL if the profile is invalid. */
json_t *seccomp_profile_to_oci(const char *text, const struct seccomp_target *target,
			       struct sw_error *err);
