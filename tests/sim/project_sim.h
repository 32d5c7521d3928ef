/** The world of project_sim.c, undo_sim.c and standby_sim.c: a project with three volumes, a service without data, and a neighbor. */
#pragma once

#include "agent/volume/stages.h"
#include "tests/sim/project_nodes.h"

enum {
	TICK_MS = 100,
	MAX_PAUSE_MS = GROUP_DEFAULT_MAX_PAUSE_MS,
	WRITES_MAX = 20000,
};
/* A service's ID is its number plus 1. The first ones each have the volume with their number. */
enum { DB, WEB, QUEUE, WORKER = N_VOLUMES, NEIGHBOR, N_SERVICES };

struct snapshot {
	bool exists, is_apart;
	bool has[N_VOLUMES];
	struct data data[N_VOLUMES];
};

extern struct world {
	struct node nodes[N_NODES];
	unsigned n_writes;
	unsigned overwritten_by[WRITES_MAX]; /* the next write to the same volume, or 0 */
	struct snapshot snapshot;            /* the last one that was written */
	bool has_switched;                   /* to restored data */
	bool has_started[N_SERVICES];        /* since then */
	bool is_silent[N_VOLUMES];           /* its tasks write nothing */
} w;

extern const char *const volume_names[N_VOLUMES];

/* project_duties.c */
/** Applies the prepared update if it counts, and otherwise discards it. */
void node_finish_commit(struct node *n, int volume);

/* project_runs.c, or standby_runs.c for the updates of standbys instead of a backup */
/** Takes one step of the backup on the node that runs restic, and on its sources. */
void runs_advance(void);
/** The jobs of the run have lost their agent, or have been canceled. */
void runs_interrupt(void);
/** The node's agent has died, and with it its senders and their pause. */
void runs_lose_source(struct node *n);
