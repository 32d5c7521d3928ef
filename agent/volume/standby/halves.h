/**
 * Runs this node's halves of SyncDisks by the decisions of sync_plan.h. A half lives apart from its
 * group's duty: it must answer a lost peer while the duty is busy, and may outlast the group.
 * Private to agent/volume. Unless noted, the functions run on the loop.
 */
#pragma once

#include "agent/volume/internal.h"
#include "agent/volume/standby/drbd.h"
#include "agent/volume/standby/sync_plan.h"

/** One of a half's two threads, and how its last attempts went. */
struct half_thread {
	struct worker *worker; /* NULL unless it runs */
	uint64_t key;          /* identifies the work */
	uint64_t again_ms;     /* monotonic; the same work is not begun before */
	unsigned n_failures;
	struct sw_error err;
};

struct half {
	struct duties *duties;
	char *dir;
	struct sync_node node;
	Pb__SyncRecord *record; /* what node.record points to */
	unsigned minor;
	struct half_thread device, files;
	bool is_closed;      /* containers must wait, because their files are changing places */
	bool is_holding;     /* containers may be frozen */
	uint64_t bitmap_ms;  /* monotonic: since when DRBD has awaited a bitmap, or 0 */
	uint64_t evicted_ms; /* when the first SYNC_EVICT began; 0 once the device is no primary */
	Pb__SyncReport *reported;
	bool is_reporting;
	uint64_t report_again_ms;
};

/** A thread's own copy of what it needs. Of `half`, it may read only `duties` and `dir`. */
struct half_job {
	struct half *half;
	struct drbd_half drbd;
	Pb__SyncRecord *record;
	Pb__VolumeGroup *group; /* NULL if no duty names the disk */
	enum sync_step step;
	enum sync_goal goal;
	bool is_primary;
	bool must_allow_comparing; /* the link is on, and the record gains `can_compare` */
	uint64_t device_size;
};

/* halves.c */
void halves_init(struct duties *d);
/** Takes up the halves on the node's disk. */
void halves_start(struct duties *d);
/** Call this when the duties have changed, or one has settled. */
void halves_wake(struct duties *d);
/** The failure that operators should see, or "". */
const char *half_error(const struct half *h);

/* half_files.c */
/** Reaches job->goal, on a worker's thread. Returns SW_EUNAVAIL if the duty must settle first. */
int half_files_run(const struct half_job *job, struct worker *w,
		   struct sw_error *err) SW_MUST_CHECK;

/* half_users.c: the containers that mount a half's files */
bool half_has_users(const struct half *h);
/** Freezes them, so that a node which may have lost answers no reads, or ends that. */
void half_hold_users(const struct half *h, bool is_held);
/** None of their processes runs another instruction after this. They start again if they may. */
void half_kill_users(const struct half *h);
/**
 * Has the containers that mount the members let go of them, and returns true once all have. Those that
 * run are restarted if `interrupts`, and otherwise waited for. Sets h->is_closed.
 */
bool half_clear_users(struct half *h, char *const *names, bool interrupts);
/** Ends the updates that read the half's members. With `must_settle`, their duties look again too. */
void half_notify_duties(const struct half *h, bool must_settle);
/** Returns why a container with the mount must wait, or NULL. The caller frees the result. */
char *halves_wait_reason(const struct duties *d, const Pb__Mount *mount);
/** Why a half can't put one of the group's members in place, or "". */
const char *halves_find_problem(const struct duties *d, const Pb__VolumeGroup *g);
