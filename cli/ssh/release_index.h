/** Chooses files from a release's SHA256SUMS, which may list several versions. Does no I/O. */
#pragma once

#include "base/error.h"

enum { RELEASE_MAX_FILES = 2 };

struct release_file {
	char digest[65];
	char name[128]; /* without a directory; has no characters that are special to a shell */
};

/** What one host installs. */
struct release_files {
	struct release_file items[RELEASE_MAX_FILES];
	unsigned n_items;
};

/** Orders versions like strcmp, but numbers by value, and 1.0~rc1 before 1.0. */
int release_compare_versions(const char *a, const char *b);
/** Whether a version may become part of a file's name. */
bool release_version_is_valid(const char *version);
bool release_method_is_known(const char *method);
/** Returns the newest version that a node can install, which the caller frees, or NULL. */
char *release_index_newest(const char *index);
/** Whether a node with `arch` can install the version by some method. NULL stands for any. */
bool release_index_has(const char *index, const char *version, const char *arch);
int release_index_select(const char *index, const char *version, const char *method,
			 const char *arch, struct release_files *ret,
			 struct sw_error *err) SW_MUST_CHECK;
