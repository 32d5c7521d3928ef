/**
 * Decides what a node does with its half of a SyncDisk (docs/protocols/failover.md). This file does no
 * I/O.
 *
 * Two threads work on a half, because whatever touches its files hangs while DRBD holds the writes.
 * One takes the steps, which change the device. The other works toward a goal for the files.
 */
#pragma once

#include "agent/volume/data/plan.h"
#include "agent/volume/standby/drbd_state.h"

enum sync_part {
	PART_UNKNOWN, /* no manager has spoken since the agent started */
	PART_PRIMARY,
	PART_STANDBY,
	PART_SPARE,   /* the half lies idle until it is dropped */
	PART_DROPPED, /* it is to be deleted */
	PART_RETIRED, /* the managers don't know it, so its files are kept */
};

enum sync_goal {
	GOAL_NONE,
	GOAL_SERVE,   /* all members are on the disk, and mounted where tasks find them */
	GOAL_UNMOUNT, /* nothing is mounted */
	GOAL_DISOWN,  /* likewise, and no stamp names the disk */
	GOAL_UNPACK,  /* likewise, after its files have become ordinary volumes */
};

enum sync_step {
	SYNC_WAIT,
	SYNC_ASK,    /* wait for the leader to grant sync_node.ask */
	SYNC_CREATE, /* make the half and its record; the primary's gets a file system */
	SYNC_SAVE,   /* write the record from sync_plan_record */
	SYNC_UP,     /* save the record, and attach the half to a device */
	SYNC_DISCONNECT,
	SYNC_PROMOTE, /* take writes, alone */
	SYNC_RESUME,  /* disconnect, and let the held writes go on, alone */
	SYNC_CONNECT,
	SYNC_GROW,   /* enlarge the file, and save the record */
	SYNC_RESIZE, /* enlarge the device */
	SYNC_DEMOTE,
	SYNC_EVICT, /* kill the containers, disconnect, detach, and fail all I/O */
	SYNC_DOWN,  /* detach it, flush it, and save the record */
	SYNC_DELETE,
	SYNC_FLUSH,   /* make durable what a resync has copied, and save the record */
	SYNC_COMPARE, /* begin to compare the halves */
	SYNC_APPROVE, /* record that they were equal */
	SYNC_RETIRE,  /* disconnect, and record that the half is to be kept and replaced */
	SYNC_TALLY,   /* record that the primary has written more */
	SYNC_N_STEPS
};

/** How things stood when a step began. */
struct sync_moment {
	bool is_set;
	struct drbd_state drbd;
	uint64_t turn;
	int64_t time_ms;
	int64_t peer_crash_ms;
};

/** All that a node knows. Only the record and the kernel's state outlast its agent. */
struct sync_node {
	uint64_t node_id, disk_id;
	bool has_heard;               /* the managers have sent this agent all its duties */
	const Pb__VolumeDuty *duty;   /* the one that names the disk, or NULL */
	const Pb__SyncRecord *record; /* NULL if the node has no half */
	struct drbd_state drbd;       /* read after the last step had ended */
	enum sync_goal reached;       /* for the duty's members; GOAL_NONE while the thread works */
	bool has_users;               /* a container has the disk's files mounted */
	bool is_shutting_down;        /* the host is, and its tasks have stopped */
	bool cannot_attach;           /* the last SYNC_UP has failed */
	bool is_stuck;                /* a handshake has taken too long, and blocks the writes */
	uint64_t ask;                 /* only sync_plan_step changes this */
	unsigned n_refusals; /* the SYNC_CONNECTs that have succeeded since the last connection */
	int64_t now_ms;
	bool is_host_comparing; /* one of the node's halves is being compared */
	/* Only sync_plan_step and sync_plan_end_step change the rest. */
	struct sync_moment step;              /* the latest */
	struct sync_moment flush, comparison; /* unset once the halves are not in sync */
	struct sync_moment tally;
	bool has_found_difference;
	bool has_met_peer; /* since the agent started, and so since any restore of the node */
	uint64_t
		seen_tally; /* the highest of the primary's, while this node has been its standby */
};

/** Whether the group gives the node anything to do about the disk. */
bool sync_plan_is_named(const Pb__VolumeGroup *g, uint64_t node_id, uint64_t disk_id);
enum sync_part sync_plan_part(const struct sync_node *n);
enum sync_goal sync_plan_goal(const struct sync_node *n);
/**
 * Returns the next step. A grant is good only for the step that this returns for it, so make no report
 * until that has ended. `nonce` is random, and not 0.
 */
enum sync_step sync_plan_step(struct sync_node *n, uint64_t nonce);
/** Returns what the record should be, apart from `minor` and a new `size`. The caller frees it. */
Pb__SyncRecord *sync_plan_record(const struct sync_node *n);
/** Likewise, for a step that saves the record. SYNC_FLUSH must add `flushed_uuids`. */
Pb__SyncRecord *sync_plan_record_for(const struct sync_node *n, enum sync_step step);
/** Call this when the step that sync_plan_step last returned has ended. */
void sync_plan_end_step(struct sync_node *n, enum sync_step step, bool has_succeeded);
/** Whether the half is older than it has been, as after the node was restored from a snapshot. */
bool sync_plan_went_back(const struct sync_node *n);
/** Returns the report without its errors, after sync_plan_step. Needs a duty. The caller frees it. */
Pb__SyncReport *sync_plan_report(const struct sync_node *n);
/** Whether containers may start with files that are mounted from the disk. */
bool sync_plan_is_open(const struct sync_node *n);

/** What GOAL_SERVE takes for one member. */
enum sync_member_step {
	MEMBER_AWAIT_SETTLING, /* plan.h has yet to put the data in place */
	MEMBER_PACK,           /* copy it onto the disk, and then mount it */
	MEMBER_PUT_ASIDE,      /* keep the other data that is in its place, and then mount it */
	MEMBER_MOUNT,          /* stamp it as being on the disk, and mount it */
};
enum sync_member_step sync_plan_member(const Pb__GroupMember *m, uint64_t disk_id,
				       const struct copy_facts *f);
