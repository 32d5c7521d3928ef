/**
 * Decides what a node does with its copies of one member of a VolumeGroup. Each step is small enough
 * to be redone after a crash: the caller takes it, looks at the disk again, and asks for the next.
 * This file does no I/O.
 */
#pragma once

#include "proto/data/volume_group.h"

/** A mirror, or the data that a restore has brought. */
struct side_copy {
	bool exists;
	uint64_t lineage, epoch; /* 0 while it is being written to */
	int64_t instant_ms;      /* 0 unless it is complete */
	uint64_t serial;         /* see serials.h */
	bool is_unknown;         /* its state is unreadable, so it may have any writes */
};

struct copy_facts {
	bool has_data;  /* the place that tasks mount exists */
	bool has_files; /* and is not empty */
	uint64_t stamp_lineage, stamp_epoch;
	struct side_copy mirror, restored;
	bool has_kept;    /* the member's kept_name exists */
	uint64_t disk_id; /* the SyncDisk that has the data under the stamp, or 0 */
};

enum plan_step {
	PLAN_DONE,
	PLAN_MISSING,    /* this is the primary, and it lacks the data */
	PLAN_NEWER,      /* the node has data of an epoch that the managers don't know */
	PLAN_AWAIT_DISK, /* the next step is that of a SyncDisk (sync_plan.h) */
	PLAN_STAMP,  /* record the member's lineage and epoch beside the place that tasks mount */
	PLAN_CLEAR,  /* remove that place, which is empty, and its stamp */
	PLAN_KEEP,   /* give the data there another name */
	PLAN_RETIRE, /* make it the mirror */
	PLAN_ADOPT_MIRROR,
	PLAN_ADOPT_RESTORED,
	PLAN_ADOPT_KEPT,
	PLAN_COPY,        /* fill the restored side copy from the member's copy_from */
	PLAN_CREATE,      /* make the place that tasks mount, empty */
	PLAN_KEEP_MIRROR, /* make an ordinary volume of it */
	PLAN_DELETE_MIRROR,
	PLAN_DELETE_RESTORED,
};

enum plan_step plan_next_step(const Pb__VolumeGroup *g, const Pb__GroupMember *m, uint64_t node_id,
			      const struct copy_facts *f);
/** The step for a volume that this node no longer has any part in. */
enum plan_step plan_step_for_orphan(const struct copy_facts *f);
/** The latest epoch of the member of which the node has data, or 0. */
uint64_t plan_newest_epoch(const Pb__GroupMember *m, const struct copy_facts *f);
/**
 * Puts into the report the instant that the node's mirror holds, given that of each member's copy.
 * Members that joined the group later don't void it.
 */
void plan_describe_instant(const Pb__VolumeGroup *g, uint64_t node_id, const int64_t *instants_ms,
			   Pb__VolumeReport *report);

enum plan_access {
	ACCESS_GRANTED,
	ACCESS_IF_SETTLED, /* once the plan is PLAN_DONE for all members */
	ACCESS_ELSEWHERE,  /* another node has the data */
	ACCESS_MOVING,
	ACCESS_IN_DOUBT, /* another node may have newer data */
};

/** Whether a container that mounts the member may start on the node. */
enum plan_access plan_access(const Pb__VolumeGroup *g, const Pb__GroupMember *m, uint64_t node_id);
/**
 * Call this for a group that a restarted agent has read from its disk. A project's restore may have
 * switched since, and the tasks' records be newer. So none may start until a manager sends the group.
 */
void plan_distrust_saved(Pb__VolumeGroup *g);
