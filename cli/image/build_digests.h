/**
 * Remembers the digests of a context's files between builds, in the user's cache directory. A digest
 * is reused only for the same inode, size, modification time and change time. No program can set the
 * change time, so an edit shows even if it keeps the others. A failure here only costs time.
 */
#pragma once

#include "base/digest.h"

#include <stdbool.h>
#include <sys/stat.h>

struct build_digests;

/** Loads what was saved for these patterns in `root`. Call it before looking at the files. */
struct build_digests *build_digests_open(const char *root, char *const *patterns);
bool build_digests_find(const struct build_digests *d, const struct stat *st,
			uint8_t ret[SW_SHA256_SIZE]);
/** `st` must date from before the file was read. */
void build_digests_add(struct build_digests *d, const struct stat *st,
		       const uint8_t digest[SW_SHA256_SIZE]);
/** Saves the digests that were added, in place of the loaded ones. */
void build_digests_save(struct build_digests *d);
void build_digests_free(struct build_digests *d);
