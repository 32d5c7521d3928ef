/** Checks out git repositories, for build contexts and ADD. */
#pragma once

#include "base/error.h"

struct step;

/**
 * Sets *ret_layers to layers with the repository's files, which last until the build ends. They are
 * cached by commit. `checksum` is how the commit's ID must begin, or NULL.
 */
int git_check_out(const struct step *user, const char *url, bool keep_git_dir, const char *checksum,
		  char *const **ret_layers) SW_MUST_CHECK;
