/* Names the restores, undos and promotions that are under way, since their commands may have ended. */
#include "base/mem.h"
#include "manager/overview/survey.h"
#include "manager/volumes/one_change.h"

static void add_change(struct survey *sv, const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = g->operation;
	sw_autofree char *what = one_change_describe(g);
	char *cancel = one_change_make_cancel_command(g);
	Pb__Problem *p = problem_new(&problem_rows[PROBLEM_DATA_CHANGING],
				     &(struct problem_words){.project = op->project});

	problem_add_detail(p, "This is %s, which %s has begun. %s", what,
			   *op->actor != 0 ? op->actor : "somebody",
			   op->stopped_ms == 0 ? "The services run until the data is ready."
					       : "The services are stopped for the switch.");
	if (cancel != NULL)
		problem_add_choice(p, "To end it, and keep the present data", cancel);
	survey_add(sv, p);
}

static bool leads_change(const Pb__VolumeGroup *g)
{
	return g->state != PB__GROUP_STATE__GROUP_STEADY && *g->operation->project != 0 &&
	       g->operation->n_joint_ids > 0 && g->operation->joint_ids[0] == g->id;
}

static const Pb__VolumeGroup *next_group(const struct survey *sv, struct store_iter *it)
{
	if (sv->only == NULL)
		return (const Pb__VolumeGroup *)store_next(sv->store, PB__KIND__KIND_VOLUME_GROUP,
							   it);
	return sv->project != NULL ? store_next_changing_group(sv->store, sv->project, it) : NULL;
}

void survey_changes(struct survey *sv)
{
	struct store_iter it = {0};

	for (const Pb__VolumeGroup *g; (g = next_group(sv, &it)) != NULL;)
		if (leads_change(g))
			add_change(sv, g);
}
