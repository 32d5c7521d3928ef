/**
 * Converts a container's secrets as variables (proto/container/secret_env.h), for which Docker's JSON has no place.
 * In "Secrets", a client would take them for files, and send them back as such. So they are listed in a
 * member of their own, "SecretEnv", and an update that lacks this member leaves them as they are.
 */
#pragma once

#include "cli/map/map.h"

#define SECRET_ENV_PATH "TaskTemplate.ContainerSpec.SecretEnv"

/** Moves the container's secrets as variables out of "Secrets" in `j`, its JSON, and into "SecretEnv". */
void write_secret_env(json_t *j, const Pb__ContainerSpec *c,
		      const struct docker_json_context *json_context);
/** Returns a copy of the spec with only those secrets that are files. The caller frees it. */
Pb__ServiceSpec *spec_without_secret_env(const Pb__ServiceSpec *spec);
/**
 * Gives `spec` the secrets as variables that `j`, a client's spec, lists. If it has no such list, they
 * are taken from `stored`, which may be NULL.
 */
int read_secret_env(const json_t *j, const Pb__ServiceSpec *stored, Pb__ServiceSpec *spec,
		    struct sw_error *err) SW_MUST_CHECK;
