/**
 * What the parts of failover_sim share.
 *
 * Each acknowledged write makes a new version of a volume, whose parent is the one that it changed.
 * Version 0 is empty. An era begins whenever an operator accepts that writes may be lost.
 */
#pragma once

#include "agent/volume/standby/sync_plan.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/sim/volume_managers.h"

enum { TICK_MS = 250, SECOND = 1000 / TICK_MS }; /* all durations are in ticks */
enum { N_VOLUMES = 2 }; /* "a" has the policy, and "b" joins and leaves its group */
enum { HALVES_MAX = 6, DUTIES_MAX = 6, TASKS_MAX = 32, KEPT_MAX = 4 };

/* NOLINTBEGIN(bugprone-macro-parentheses): `item` is declared here */
#define EACH(item, array) \
	for (__auto_type item = &(array)[0]; item < (array) + SW_COUNT(array); item++)
/* NOLINTEND(bugprone-macro-parentheses) */

struct file {
	bool exists;
	unsigned version;
};

/** A node's half of a disk. The entry is free if plan.disk_id is 0. */
struct half {
	struct node *node;
	/* On the node's disk. */
	Pb__SyncRecord *record;
	struct file files[N_VOLUMES];
	bool is_whole;
	unsigned branch; /* stands for DRBD's UUID: the half with the higher one is the source */
	uint64_t agreed_size;
	bool is_refused;      /* DRBD sees a split brain, though no acknowledged write differs */
	bool has_dropped_out; /* it has failed since it was last in sync */
	unsigned n_resyncs;   /* stands for the hash of DRBD's UUIDs */
	bool has_holes;       /* blocks are wrong, and DRBD does not know */
	bool has_rotted;      /* that is a fault's doing, and no crash hints at it */
	/* In the kernel. */
	bool is_unflushed; /* a power cut would leave holes */
	int compare_ticks;
	struct drbd_state drbd;
	uint64_t peer_id;
	struct half *peer; /* NULL once the connection is broken, which `drbd` shows later */
	int notice_ticks, resync_ticks;
	bool is_mounted[N_VOLUMES];
	/* In the agent. */
	struct sync_node plan;
	enum sync_step step; /* SYNC_WAIT if none is running */
	int step_ticks;
	enum sync_part step_part;
	Pb__SyncRecord *next_record;
	uint64_t next_size;
	enum sync_goal goal;
	uint64_t members_hash, report_hash;
	int report_tick;
};

/** What a node has of a volume, apart from its halves. */
struct copy {
	struct copy_facts facts; /* has_files and has_kept are set by copies_look */
	unsigned version, mirror_version, restored_version;
	struct kept {
		char name[32];
		unsigned version;
	} kept[KEPT_MAX]; /* the latest few */
	unsigned n_kept;
};

struct duty {
	Pb__VolumeDuty *current; /* NULL in a free entry */
	Pb__VolumeReport report;
	Pb__GroupBackup backup;
	uint64_t report_hash;
	int report_tick;
};

struct task {
	uint64_t id; /* 0 in a free entry */
	Pb__TaskState state;
	int n_volumes;
	bool may_run, must_stop, is_removed;
	bool has_container; /* a running task has none while it is restarted in place */
	unsigned era;
};

struct node {
	uint64_t id;
	struct half halves[HALVES_MAX];
	struct copy copies[N_VOLUMES];
	struct duty duties[DUTIES_MAX];
	struct task tasks[TASKS_MAX];
	/* The ticks at which faults end. */
	int agent_until, link_until, managers_until, deaf_until, mute_until, drained_until;
	int back_off_until; /* the agent reports what it has asked for, but takes no step */
	int copying_until;  /* no goal for the files is reached before */
	int sick_until; /* the agent reports that its disk has failed, though it may only be slow */
	int crash_tick;
	int shutdown_tick; /* when the host stops waiting for its agent, or 0 */
	bool has_heard;
	uint64_t description_hash;
	unsigned era;          /* of the last assignments */
	Pb__Assignments *late; /* on their way */
	unsigned late_era;
};

extern struct world {
	struct node nodes[N_NODES];
	int tick, quorum_until;
	bool has_faults, is_tracing, may_need_operator;
	bool is_promoting; /* an operator is, at this moment */
	unsigned era;
	unsigned backup[N_VOLUMES];
	unsigned n_writes, n_takeovers, n_moves;
	bool may_differ;    /* a fault has changed a half behind DRBD's back */
	uint64_t writer_id; /* of the last write */
	int write_tick;
} w;

static inline int volume_of(const Pb__GroupMember *m)
{
	return *m->name - 'a';
}

/* failover_sim.c */
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
void world_tick(void);
/** Returns the row of the volume's group, or an empty one. */
const Pb__VolumeGroup *stored_group_of(const char *volume);
/** Likewise for "a". */
const Pb__VolumeGroup *stored_group(void);

/* failover_events.c */
void deploy_edit(Pb__Kind kind, uint64_t id, const char *text);
void deploy_policy(bool has_key);
void deploy_service(int n_volumes, const char *restart);
void event_partition(struct node *n, int ticks);
void event_lose_quorum(struct node *n, int ticks);
void event_shut_down(struct node *n, int ticks);
void event_drain(struct node *n, int ticks);
void event_fail_self_check(struct node *n, int ticks);
void events_run_at_random(void);
/** Needs a healthy cluster. */
void events_run_story(void);

/* failover_check.c */
void check_change(void *arg, const struct store_change *c, uint64_t index);
/** Returns the new version. `h` is NULL for an ordinary volume. */
unsigned check_write(const struct task *t, const struct half *h, int volume, unsigned parent);
void check_promotion(const struct half *h);
void check_resync(const struct half *source, const struct half *target);
/** Sets *version to 0, and checks that its writes still exist. */
void check_destroy(int volume, unsigned *version);
/** Notes that a version is kept for the operator, or was lost to a fault. */
void check_write_off(unsigned version);
/** Notes that the managers are about to go back to a backup. */
void check_restore(void);
void check_backup(void);
/** Checks that a half with holes does not count as the second copy. */
void check_second_copy(const struct half *h);

/* failover_drbd.c */
void drbd_run(struct half *h);
bool drbd_can_write(const struct half *h);
struct file drbd_read(const struct half *h, int volume);
void drbd_write(struct half *h, int volume, struct file file);
void drbd_go_alone(struct half *h);
void drbd_disconnect(struct half *h);
void drbd_fail_disk(struct half *h);
void drbd_power_off(struct half *h);

/* failover_halves.c */
struct half *halves_find(struct node *n, uint64_t disk_id);
void halves_run(struct node *n);
void half_forget(struct half *h);
void half_wipe(struct half *h);

/* failover_copies.c */
struct copy_facts copies_look(struct node *n, const Pb__GroupMember *m);
void copies_keep(struct node *n, int volume, unsigned version, uint64_t epoch);
/** Keeps what is in the place that tasks mount, and removes that place and its stamp. */
void copies_put_aside(struct node *n, int volume);
bool copies_may_mount(struct node *n, int volume);
void copies_run(struct node *n);

/* failover_node.c */
void node_run(struct node *n);
bool node_is_connected(const struct node *n);
bool node_uses(const struct node *n, int volume);
/** Restarts in place the containers that use the volume. Returns true if there were none. */
bool node_release(struct node *n, int volume);
/** Sends the report if it has changed, or is due again. */
void node_report(const struct node *n, Pb__VolumeReport *r, uint64_t *hash, int *tick);
void node_end_session(struct node *n);
void node_kill_agent(struct node *n, int ticks);
void node_power_off(struct node *n, int ticks);
void node_lose_disk(struct node *n);
void reports_deliver(void);
