/**
 * Takes a release from the server on which deploy/start has left it, over ssh. Each file is checked
 * against that release's list, and a copy stays in this machine's cache.
 */
#pragma once

#include "cli/ssh/release.h"
#include "cli/ssh/release_index.h"

/** Sets r->cluster_version and r->servers from the cluster's nodes. */
void installed_release_survey(struct release *r, const struct object_list *nodes);
/** Makes `r` the cluster's version, if the cache or a server has that. */
bool installed_release_open(struct release *r);
/**
 * Finds the files for one host in the directory of `r`, or else gets the same version's from a
 * server. The caller frees *ret_dir.
 */
int installed_release_provide(const struct release *r, const char *method, const char *arch,
			      struct release_files *ret_files, char **ret_dir,
			      struct sw_error *err) SW_MUST_CHECK;
