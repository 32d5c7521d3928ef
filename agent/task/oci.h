/**
 * Finds this host's OCI runtime. While there is none, the search is repeated every few seconds, in
 * case it is installed later.
 *
 * The callback fires on the loop. A single instance lasts for the life of the program.
 */
#pragma once

#include <uv.h>

struct oci;

/**
 * Blocks during the first search. `changed` is called if a later search finds the runtime.
 * `program` must outlive the object.
 */
struct oci *oci_new(uv_loop_t *loop, const char *program, void (*changed)(void *arg), void *arg);
/**
 * Returns the runtime's name and version, such as "crun 1.8.1", or "" while there is no runtime.
 */
const char *oci_version(const struct oci *oci);
/** Why no container can run here, or NULL. */
const char *oci_problem(const struct oci *oci);
