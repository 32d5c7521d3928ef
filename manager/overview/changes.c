/* Names the restores, undos and promotions that are under way or have failed, since their commands may have ended. */
#include "base/mem.h"
#include "manager/data/undo_log.h"
#include "manager/overview/survey.h"
#include "manager/volumes/undo/one_change.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/condition/texts.h"
#include "proto/data/volume_group.h"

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

/* Whether the project has changed since then, is changing now, or is not deployed. */
static bool has_moved_on(const struct store *s, const char *project, int64_t since_ms)
{
	const struct store_object *stack = store_find_by_name(s, PB__KIND__KIND_STACK, project);
	const Pb__DataChange *last = undo_log_find(s, project, 0);

	return stack == NULL || stack->updated_ms > since_ms ||
	       (last != NULL && last->created_ms > since_ms) ||
	       store_next_changing_group(s, project, &(struct store_iter){0}) != NULL;
}

static void check_failure(struct survey *sv, const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = g->operation;

	if (*op->error == 0 || operation_error_is_cancellation(op->error) ||
	    has_moved_on(sv->store, op->project, g->state_ms))
		return;
	sw_autofree char *what = one_change_describe(g);
	const Pb__DataChange *entry =
		op->undoes != 0 ? undo_log_find(sv->store, op->project, op->undoes) : NULL;
	char *retry = entry != NULL ? undo_view_advise_undo(sv->store, entry) : NULL;
	Pb__Problem *p = problem_new(&problem_rows[PROBLEM_DATA_CHANGE_FAILED],
				     &(struct problem_words){.project = op->project});

	p->since_ms = g->state_ms;
	problem_add_detail(p, "This was %s, which %s had begun. The data is as it was before.",
			   what, *op->actor != 0 ? op->actor : "somebody");
	problem_add_sentence(p, op->error);
	if (retry != NULL)
		problem_add_choice(p, "To try again", retry);
	survey_add(sv, p);
}

static void check_group(struct survey *sv, const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = group_operation(g);

	if (*op->project == 0 || op->n_joint_ids == 0 || op->joint_ids[0] != g->id ||
	    !survey_has_project(sv, op->project))
		return;
	if (g->state != PB__GROUP_STATE__GROUP_STEADY)
		add_change(sv, g);
	else
		check_failure(sv, g);
}

/* No index has the operations that have ended, so those are found through the subject's data. */
static void check_subject(struct survey *sv)
{
	sw_auto(ordered_map) struct ordered_map groups = {0};
	struct store_iter changing = {0};
	const Pb__VolumeGroup *g;

	while ((g = store_next_changing_group(sv->store, sv->project, &changing)) != NULL)
		ordered_map_set(&groups, ordered_map_id_key(g->id), (void *)g);
	for (size_t i = 0; i < sv->data.n_entries; i++) {
		const Pb__VolumeCopy *c = store_next_volume_copy(sv->store, sv->data.entries[i].key,
								 &(struct store_iter){0});

		g = c != NULL ? store_volume_group(sv->store, c->group_id) : NULL;
		if (g != NULL && group_operation(g)->n_joint_ids > 0 &&
		    (g = store_volume_group(sv->store, g->operation->joint_ids[0])) != NULL)
			ordered_map_set(&groups, ordered_map_id_key(g->id), (void *)g);
	}
	for (struct ordered_map_iter it = ordered_map_begin(&groups);
	     (g = ordered_map_next(&it)) != NULL;)
		check_group(sv, g);
}

void survey_changes(struct survey *sv)
{
	struct store_iter it = {0};

	if (sv->project != NULL)
		check_subject(sv);
	for (const struct store_object *o;
	     sv->only == NULL &&
	     (o = store_next(sv->store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		check_group(sv, (const Pb__VolumeGroup *)o);
}
