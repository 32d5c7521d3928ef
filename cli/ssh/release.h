/** Finds the release that `init`, `node add` and `cluster upgrade` install. */
#pragma once

#include "cli/client/cli.h"

#define NO_RELEASE_TEXT                                                                        \
	"there is no release to install: run deploy/package in a clone of Swarm and pass its " \
	"output with --release DIR, or name a hosted release with --release URL"

enum { RELEASE_MAX_INDEX_BYTES = 1 << 20 };

/** If no release was found, `location` and `apt_source` are both NULL. */
struct release {
	char *location;     /* an absolute directory, or a URL */
	char *index;        /* the text of SHA256SUMS; set only for a directory */
	char *version;      /* the newest one in `index` */
	char *apt_source;   /* the text of a swarm.sources, which hosts with apt use if it is set */
	const char *method; /* the value of --method, or "" */
};

/** Reads --release, --apt-source and --method, or looks in the default places. */
int release_find(const struct cli *cli, struct release *r, struct sw_error *err) SW_MUST_CHECK;
/** Makes the value of --release, if any, the default of later commands. */
int release_remember(const struct cli *cli, const struct release *r,
		     struct sw_error *err) SW_MUST_CHECK;
void release_fini(struct release *r);
