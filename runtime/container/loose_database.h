/** Finds the databases among the files that a container has written outside its mounts. */
#pragma once

#include "runtime/container/files.h"

/**
 * Returns the container's path of one file in each folder that has a database, up to `n_max`, or NULL if
 * none was found by the monotonic `deadline_ms`. The caller frees the vector. This blocks.
 */
char **rt_files_find_databases(const struct rt_files *f, size_t n_max, uint64_t deadline_ms);
