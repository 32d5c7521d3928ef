#include "agent/volume/standby/joint_commit.h"

#include "agent/volume/meeting.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/rand.h"
#include "proto/msg.h"

#include <unistd.h>

struct joint_commit *joint_commit_new(const uint64_t *group_ids, size_t n_groups)
{
	struct joint_commit *j = sw_new(struct joint_commit);

	j->id = sw_rand_new_seed() | 1;
	j->group_ids = sw_memdup(group_ids, n_groups * sizeof *group_ids);
	j->n_groups = j->ballot.n_missing = n_groups;
	pthread_mutex_init(&j->lock, NULL);
	return j;
}

void joint_commit_free(struct joint_commit *j)
{
	if (j == NULL)
		return;
	pthread_mutex_destroy(&j->lock);
	free(j->group_ids);
	free(j);
}

/* ---- the decision on disk ---- */

static char *decision_path(const struct copies *c, uint64_t id)
{
	return sw_asprintf("%s/joint-%s", c->groups_dir, sw_id_format(id).text);
}

static int write_decision(const struct joint_commit *j, const struct copies *c,
			  struct sw_error *err)
{
	sw_autofree char *path = decision_path(c, j->id);
	Pb__JointCommit decision = PB__JOINT_COMMIT__INIT;

	decision.group_ids = j->group_ids;
	decision.n_group_ids = j->n_groups;
	return copies_write_message(path, &decision.base, err);
}

/* The file is only ever written once all have prepared, so a damaged one counts too. */
int joint_commit_read_decision(const struct copies *c, uint64_t id, bool *ret_counts,
			       struct sw_error *err)
{
	sw_autofree char *path = decision_path(c, id);
	sw_automsg Pb__JointCommit *decision = NULL;
	int rc = copies_load_message(path, &pb__joint_commit__descriptor, &decision, err);

	*ret_counts = decision != NULL || rc == SW_ECORRUPT;
	return *ret_counts ? 0 : rc;
}

static bool may_need_decision(const struct copies *c, uint64_t group_id, uint64_t id)
{
	sw_autofree char *path = copies_group_path(c, group_id, "commit");
	sw_automsg Pb__UpdateCommit *commit = NULL;
	struct sw_error why;

	if (copies_load_message(path, &pb__update_commit__descriptor, &commit, &why) != 0)
		return true;
	return commit != NULL && commit->joint_id == id;
}

int joint_commit_tidy(const struct copies *c, uint64_t id, struct sw_error *err)
{
	sw_autofree char *path = decision_path(c, id);
	sw_automsg Pb__JointCommit *decision =
		copies_read_message(path, &pb__joint_commit__descriptor);

	if (decision == NULL)
		return 0;
	for (size_t i = 0; i < decision->n_group_ids; i++)
		if (may_need_decision(c, decision->group_ids[i], id))
			return 0;
	return copies_remove_file(path, err);
}

/* ---- voting ---- */

void joint_commit_call_off(struct joint_commit *j)
{
	if (j == NULL)
		return;
	HOLD_LOCK(&j->lock);

	ballot_call_off(&j->ballot);
}

static bool prepare(struct joint_commit *j)
{
	HOLD_LOCK(&j->lock);

	return ballot_prepare(&j->ballot);
}

static void end(struct joint_commit *j)
{
	HOLD_LOCK(&j->lock);

	ballot_end(&j->ballot);
}

static bool has_ended(struct joint_commit *j)
{
	HOLD_LOCK(&j->lock);

	return j->ballot.has_ended;
}

/* Each of the others prepares or calls the ballot off within the deadlines of its own update. */
static void await_end(struct joint_commit *j, struct worker *w)
{
	uint64_t began_ms = sw_mono_ms();

	while (!has_ended(j)) {
		if (worker_check(w, NULL) != 0)
			joint_commit_call_off(j);
		usleep((useconds_t)meeting_poll_ms(sw_mono_ms() - began_ms) * 1000);
	}
}

int joint_commit_vote(struct joint_commit *j, const struct copies *c, struct worker *w,
		      struct sw_error *err)
{
	bool counts = false;
	int rc = 0;

	if (prepare(j)) {
		rc = write_decision(j, c, err);
		end(j);
	}
	await_end(j, w);
	rc = rc ?: joint_commit_read_decision(c, j->id, &counts, err);
	if (rc != 0 || counts)
		return rc;
	return worker_check(w, err)
		       ?: sw_fail(err, SW_EUNAVAIL,
				  "another volume of the project could not be updated");
}
