/**
 * The pause that this node's groups share in a project's backup (docs/protocols/project-backups.md).
 * Each group has a sender with a thread of its own. The first one freezes and thaws the writers of all.
 */
#pragma once

#include "agent/volume/worker.h"

struct duties;
struct joint_pause;

/** Each group in an instant needs a sender at the same time. */
enum { JOINT_GROUPS_MAX = 48 };

struct joint_seat {
	struct joint_pause *pause; /* NULL if the sender has no seat */
	size_t index;
};

/* ---- on the loop ---- */

/**
 * `shared` is the pause of another sender of the same run, or NULL for the first. Leaves *ret as it is
 * if the request has no seat for the group.
 */
void joint_pause_take_seat(struct joint_pause *shared, const Pb__UpdatePart *request,
			   const Pb__VolumeGroup *g, struct joint_seat *ret);
/** Call this once the sender's thread has ended. The last sender to leave frees the pause. */
void joint_pause_leave(struct joint_seat *seat);

/* ---- on the sender's thread ---- */

/** Reads the group's last changes. The writers are frozen until `deadline_ms` at the latest. */
typedef int joint_capture_fn(void *arg, uint64_t deadline_ms, struct sw_error *err);

/**
 * Calls `capture` while the writers of all the groups are frozen, and sets `pause_ms` and `is_joint`
 * in `end`. If it fails for one of the groups, it fails for all.
 */
int joint_pause_run(const struct joint_seat *seat, struct duties *d, struct worker *w,
		    joint_capture_fn *capture, void *arg, Pb__UpdateEnd *end,
		    struct sw_error *err) SW_MUST_CHECK;
/** Tells the others not to wait for this sender. */
void joint_pause_give_up(const struct joint_seat *seat);
