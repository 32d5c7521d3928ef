/** What undo_sim.c, which judges an undo, shares with undo_pasts.c, which makes the entry to be undone. */
#pragma once

#include "manager/control/internal.h"
#include "tests/sim/project_world.h"

/** What the project was like just before an entry. This comes from the nodes, and not from the store. */
struct before {
	uint64_t number; /* of the entry */
	unsigned release;
	const char *sources;        /* the text of that field for an undo's request, or NULL */
	unsigned writes[N_VOLUMES]; /* the last one of each volume; 0 if it had no files */
};

/* undo_sim.c */
/** Builds a transaction as the leader would for a call, and commits it unless the call is refused. */
int call(ctl_build_tx_fn *build, const void *request, void *reply, struct sw_error *err);
/** Returns the tag of the image that the stored services have. */
unsigned deployed_release(void);
/** Waits until all is well, and the leader has heard all that the nodes have to say. */
void come_to_rest(void);
/** Makes the present data the old data, all of which is about to be replaced. */
void expect_switch(void);
/** Returns the last write of the data that the latest switch has set aside, or 0 if there is none. */
unsigned find_kept_write(int volume);

/* undo_pasts.c */
/** Deploys the project's first release, and then makes an entry of the seed's kind. Returns its description. */
const char *past_make(uint64_t seed, struct before *ret);
