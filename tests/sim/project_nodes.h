/** A node in the simulators of volumes and projects: its host, session, tasks and disk. Each simulator adds the duties. */
#pragma once

#include "agent/volume/data/plan.h"
#include "tests/sim/volume_managers.h"

enum { N_VOLUMES = 3, RUNS_MAX = 1000, TASKS_MAX = 64, KEPT_MAX = 8 };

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

/** What a node has of one volume, and its agent's duty for the group that this volume is the first member of. */
struct share {
	bool has_data, has_kept;
	struct data data;
	uint64_t stamp_lineage, stamp_epoch;
	Pb__SentUpdate sent[N_NODES]; /* the rest of the stamp */
	struct side mirror, restored;
	struct side prepared; /* a stored update with its commit record, if `joint_id` is set */
	struct data adopted;  /* what the data had when it was last put in place */
	struct kept kept[KEPT_MAX];
	Pb__VolumeGroup *saved; /* the members above are the copy itself */
	struct data unpacked;
	/* The agent's memory. */
	Pb__VolumeGroup *group;
	Pb__VolumeReport report;
	Pb__GroupBackup outcome;
	struct side incoming; /* an update that has been read, but not applied */
	bool has_target, followers[N_NODES];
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

bool node_has_agent(const struct node *n);
bool node_is_connected(const struct node *n);
void node_run(struct node *n);
void node_reboot(struct node *n, int ticks);
/** Returns NULL if there is no such data, and a free entry for "". */
struct kept *share_find_kept(struct share *s, const char *name);
struct copy_facts share_describe(struct share *s, const Pb__GroupMember *m);
/** Changes the copy of a service's member. The caller has already recorded what the step keeps. */
void node_take_step(struct node *n, int service, int member, enum plan_step step);

/* project_duties.c, or volume_sim.c for a group with two members */
void node_restart_agent(struct node *n, int ticks);
void duties_send_description(struct node *n);
void duties_apply(struct node *n, const Pb__Assignments *m);
void duties_run(struct node *n);
/** Prepares the task's data. Returns false if the task must wait. */
bool duties_admit_task(struct node *n, struct task *t);
void duties_let_task_write(struct node *n, const struct task *t);
