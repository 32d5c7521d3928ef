/** Finds out who owns the files of some data. This blocks. */
#pragma once

#include "proto/task_access.pb-c.h"

/**
 * Fills in facts->files for the file or directory `fd`, which may have been opened with O_PATH, or for
 * facts->subpath below it. Follows no link, and stays on one file system. What has not been seen by the
 * monotonic `deadline_ms` is left out, as is a directory with no files below it, such as lost+found.
 */
void vol_list_owners(int fd, uint64_t deadline_ms, Pb__AccessFacts *facts);
