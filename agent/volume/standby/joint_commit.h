/**
 * Commits the updates of a project's standbys on this node all at once (ballot.h). Each group writes
 * its own commit record, which names the joint commit. A record whose joint commit was never decided is
 * discarded. These functions may run on any thread, and those with an error block.
 */
#pragma once

#include "agent/volume/data/copies.h"
#include "agent/volume/standby/ballot.h"
#include "agent/volume/worker.h"

struct joint_commit {
	uint64_t id; /* becomes CopyState.joint_id */
	uint64_t *group_ids;
	size_t n_groups;
	pthread_mutex_t lock;
	struct ballot ballot;
};

struct joint_commit *joint_commit_new(const uint64_t *group_ids, size_t n_groups);
/** `j` may be NULL, as in the next function. */
void joint_commit_free(struct joint_commit *j);
/** Tells the other groups that this one will not prepare. Does nothing once all have. */
void joint_commit_call_off(struct joint_commit *j);
/**
 * Call this once the group's commit record is on disk. Waits for the other groups, and returns
 * SW_EUNAVAIL if the updates don't count.
 */
int joint_commit_vote(struct joint_commit *j, const struct copies *c, struct worker *w,
		      struct sw_error *err) SW_MUST_CHECK;

int joint_commit_read_decision(const struct copies *c, uint64_t id, bool *ret_counts,
			       struct sw_error *err) SW_MUST_CHECK;
/** Removes the decision, unless one of the groups still has a commit record that needs it. */
int joint_commit_tidy(const struct copies *c, uint64_t id, struct sw_error *err) SW_MUST_CHECK;
