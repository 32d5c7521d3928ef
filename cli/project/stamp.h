/** Notices edits to a local file or folder that is not read otherwise. */
#pragma once

#include <stdint.h>

/**
 * Returns a number that changes with the names, sizes and times of the files at `path`. It looks at
 * no more than a few thousand, since the folder may be a database.
 */
uint64_t stamp_of_path(const char *path);
