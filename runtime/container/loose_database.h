/** Finds a database among the files that a container has written outside its mounts. */
#pragma once

#include "runtime/container/files.h"

/**
 * Returns the path of one of its files in the container, or NULL if none was found by the monotonic
 * `deadline_ms`. The caller frees it. This blocks.
 */
char *rt_files_find_database(const struct rt_files *f, uint64_t deadline_ms);
