/** Finds the release that `init`, `node add` and `cluster upgrade` install. */
#pragma once

#include "cli/client/cli.h"

#define NO_RELEASE_TEXT                                                                           \
	"there is no release to install: run \"deploy/start FIRST-SERVER\" in a clone of Swarm, " \
	"or name a release with --release DIR or --release URL. If a cluster's first server has " \
	"one already, run \"swarmctl context connect FIRST-SERVER\""

enum { RELEASE_MAX_INDEX_BYTES = 1 << 20 };

/** If no release was found, `location` and `apt_source` are both NULL. */
struct release {
	char *location;     /* an absolute directory, or a URL */
	char *index;        /* the text of SHA256SUMS; set only for a directory */
	char *version;      /* the one to install; at first, the newest in `index` */
	char *apt_source;   /* the text of a swarm.sources, which hosts with apt use if it is set */
	const char *method; /* the value of --method, or "" */
	bool is_named;      /* by an option or by the environment */
	/* installed_release_survey sets these two. */
	char *cluster_version; /* the newest that a node runs, or NULL */
	char **servers; /* the ssh:// URLs of the nodes that may keep releases, the likeliest first */
	const char *server_ssh; /* replaces the saved --ssh of those servers, unless it is NULL */
};

/** Reads --release, --apt-source and --method, or looks in the default places. */
int release_find(const struct cli *cli, struct release *r, struct sw_error *err) SW_MUST_CHECK;
/** Makes the value of --release, if any, the default of later commands. */
int release_remember(const struct cli *cli, const struct release *r,
		     struct sw_error *err) SW_MUST_CHECK;
/** Returns where a release's directory has this file. The caller frees the result. */
char *release_file_path(const char *dir, const char *name);
void release_fini(struct release *r);
