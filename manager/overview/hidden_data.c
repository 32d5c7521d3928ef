/* Lists the data that a deploy has left behind, with the ways to go on. */
#include "manager/overview/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/left_behind.h"
#include "manager/store/previews.h"
#include "manager/volumes/data/two_sets.h"
#include "manager/volumes/row.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* The service that left the data may be gone, and then the data concerns only its project. */
static bool concerns_subject(const struct survey *sv, const Pb__VolumeCopy *c,
			     const struct way_back *way)
{
	if (survey_has_data(sv, c->name))
		return true;
	if (way->service != NULL)
		return survey_has_service(sv, way->service->id);
	return sv->only->stack != NULL && survey_has_project(sv, c->hidden_from->stack);
}

static void add_notice(struct survey *sv, const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const Pb__DataPlace *was = c->hidden_from;
	sw_auto(way_back) struct way_back way = left_behind_find_way_back(tx, c);
	sw_autofree char *name = member_display_name(c->name);

	if (!concerns_subject(sv, c, &way) || preview_of(sv->store, was->stack) != NULL)
		return;
	sw_automsg Pb__TwoSets *sets = two_sets_describe(tx, c);
	const struct problem_words words = {
		.service = was->service, .volume = name, .project = was->stack};
	Pb__Problem *problem = problem_new(
		&problem_rows[was->is_notice ? PROBLEM_DATA_UNUSED : PROBLEM_DATA_HIDDEN], &words);

	problem->since_ms = was->left_ms;
	problem->service_id = way.service != NULL ? way.service->id : 0;
	/* Which of the two is the older one is not known, since the deploy may have undone a mistake. */
	problem_add_detail(problem, "It had the %s \"%s\" on %s at %s.", tie_noun(c->name), name,
			   row_node_name(sv->store, c->node_id), was->target);
	if (way.mounted != NULL) {
		sw_autofree char *mounted = member_display_name(way.mounted);

		problem_add_detail(problem, "It uses \"%s\" there now.", mounted);
	}
	if (*was->stack == 0)
		problem_set_next_step(problem, tie_command("inspect", c->name));
	problem->choices = take_ptr(&sets->choices);
	problem->n_choices = sets->n_choices;
	sets->n_choices = 0;
	survey_add(sv, problem);
}

void survey_hidden_data(struct survey *sv)
{
	const struct store *store = sv->store;
	struct store_tx *unchanged = store_tx_new(store, sv->context->now_ms);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;)
		if (left_behind_is_hidden(unchanged, (const Pb__VolumeCopy *)o))
			add_notice(sv, unchanged, (const Pb__VolumeCopy *)o);
	store_tx_free(unchanged);
}
