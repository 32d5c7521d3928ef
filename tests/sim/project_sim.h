/** The world of project_sim.c, undo_sim.c and standby_sim.c: a project with three volumes, a service without data, and a neighbor. */
#pragma once

#include "agent/volume/data/plan.h"
#include "agent/volume/stages.h"
#include "tests/sim/volume_managers.h"

enum {
	TICK_MS = 100,
	MAX_PAUSE_MS = GROUP_DEFAULT_MAX_PAUSE_MS,
	WRITES_MAX = 20000,
	RUNS_MAX = 1000,
	TASKS_MAX = 64,
	KEPT_MAX = 8
};
/* A service's ID is its number plus 1. The first ones each have the volume with their number. */
enum { DB, WEB, QUEUE, N_VOLUMES, WORKER = N_VOLUMES, NEIGHBOR, N_SERVICES };

struct data {
	unsigned write; /* the last one; writes are numbered across all volumes */
	bool is_restored;
};

struct side {
	struct side_copy state;
	struct data data;
	uint64_t transition;
	uint64_t joint_id; /* as in CopyState */
};

struct kept {
	char name[48]; /* "" if the entry is free */
	struct data data;
	uint64_t replacing_lineage, replacing_epoch;
};

/** What a node has of one volume, and its agent's duty for that volume's group. */
struct share {
	bool has_data, has_kept;
	struct data data, unpacked;
	uint64_t stamp_lineage, stamp_epoch;
	struct side mirror, restored;
	struct side prepared; /* a stored update with its commit record, if `joint_id` is set */
	struct data adopted;  /* what the data had when it was last put in place */
	struct kept kept[KEPT_MAX];
	Pb__VolumeGroup *saved;
	/* The agent's memory. */
	Pb__VolumeGroup *group;
	Pb__VolumeReport report;
	Pb__GroupBackup outcome;
	bool has_target;
	bool has_job; /* that updates the standby */
};

struct task {
	uint64_t id;
	int service;
	Pb__TaskState state;
	bool must_stop;
	bool is_restored;     /* it has started on restored data, or beside it */
	bool has_lost_volume; /* what it writes to has been put aside */
	unsigned release;     /* its image's tag */
};

struct node {
	uint64_t id;
	struct share shares[N_VOLUMES];
	struct task tasks[TASKS_MAX];
	size_t n_tasks;
	int down_ticks, cut_ticks, agent_ticks; /* until the host, its link or its agent is back */
	bool was_given_up;                      /* the leader has counted it as down */
	bool has_decided[RUNS_MAX];             /* by joint_id; this is on its disk */
	uint64_t frozen_since_ms;               /* 0 unless its writers are frozen */
};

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

/* project_nodes.c */
bool node_is_connected(const struct node *n);
void node_run(struct node *n);
void node_restart_agent(struct node *n, int ticks);
void node_reboot(struct node *n, int ticks);
/** Applies the prepared update if it counts, and otherwise discards it. */
void node_finish_commit(struct node *n, int volume);

/* project_runs.c, or standby_runs.c for the updates of standbys instead of a backup */
/** Takes one step of the backup on the node that runs restic, and on its sources. */
void runs_advance(void);
/** The jobs of the run have lost their agent, or have been canceled. */
void runs_interrupt(void);
/** The node's agent has died, and with it its senders and their pause. */
void runs_lose_source(struct node *n);
