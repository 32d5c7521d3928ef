/**
 * Finds this host's OCI runtime. If the runtime is missing, the search is repeated every few
 * seconds, in case it is installed later.
 *
 * The agent has one oci_finder, which is never freed.
 */
#pragma once

#include <uv.h>

struct oci_finder;

/**
 * Runs the first search, and blocks until it is done. If that search fails but a later one finds
 * the runtime, `on_found` is called on the event loop. `program` is the name or path of the
 * runtime's executable. The string is not copied, so it must stay valid.
 */
struct oci_finder *oci_finder_new(uv_loop_t *loop, const char *program, void (*on_found)(void *arg),
				  void *arg);
/** Returns the runtime's name and version, such as "crun 1.8.1", or "" if none has been found. */
const char *oci_runtime_version(const struct oci_finder *oci);
/** Returns the reason why containers can't run here, or NULL if they can. */
const char *oci_runtime_problem(const struct oci_finder *oci);
