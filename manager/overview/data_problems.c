/* Lists what is wrong with volumes and backup targets, and the copies of data that nothing uses. */
#include "base/mem.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/overview/internal.h"
#include "manager/sched/holders.h"
#include "manager/volumes/status.h"
#include "proto/data/volume_group.h"

/* ---- copies that nothing uses ---- */

static void check_copy(struct survey *sv, const Pb__VolumeCopy *c)
{
	const Pb__Service *s = copy_left_behind_by(sv->store, c);
	const struct store_object *node = store_get(sv->store, PB__KIND__KIND_NODE, c->node_id);

	if (s == NULL || node == NULL)
		return;
	Pb__Problem *p =
		problem_new(&problem_rows[PROBLEM_DATA_LEFT_ON_NODE],
			    &(struct problem_words){.service = s->spec->name, .volume = c->name});

	p->service_id = s->id;
	p->since_ms = c->updated_ms;
	problem_add_detail(p, "%s has moved, but its %s \"%s\" is still on %s.", c->last_user,
			   tie_noun(c->name), c->name,
			   store_object_name(PB__KIND__KIND_NODE, node));
	problem_add_detail(p, "The command below dismisses this, and deletes no files.");
	survey_add(sv, p);
}

void survey_data_on_former_nodes(struct survey *sv)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     sv->only == NULL &&
	     (o = store_next(sv->store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;)
		check_copy(sv, (const Pb__VolumeCopy *)o);
	for (size_t i = 0; i < sv->data.n_entries; i++) {
		const char *name = sv->data.entries[i].key;

		it = (struct store_iter){0};
		for (const Pb__VolumeCopy *c;
		     (c = store_next_volume_copy(sv->store, name, &it)) != NULL;)
			check_copy(sv, c);
	}
}

static void survey_on_rival(void *survey, const Pb__Service *s, const Pb__VolumeCopy *used,
			    const Pb__Node *rival)
{
	Pb__Problem *p = problem_new(&problem_rows[PROBLEM_DATA_RIVAL],
				     &(struct problem_words){.service = s->spec->name});
	sw_autofree char *name = member_display_name(used->name);

	p->service_id = s->id;
	p->since_ms = rival->state_ms;
	problem_add_detail(p, "%s also has a %s \"%s\", which the service does not use.",
			   rival->description->hostname, tie_noun(used->name), name);
	problem_add_detail(p, "The command below compares the copies.");
	survey_add(survey, p);
}

void survey_rival_data(struct survey *sv)
{
	if (sv->only == NULL) {
		claims_list_rivals(sv->store, survey_on_rival, sv);
		return;
	}
	struct store_tx *tx = store_tx_new(sv->store, 0);

	for (size_t i = 0; i < sv->data.n_entries; i++) {
		const char *name = sv->data.entries[i].key;

		for (const Pb__Node *n = NULL;
		     (n = holders_next(sv->context->sched, name, n)) != NULL;)
			claims_find_rival(tx, n, name, survey_on_rival, sv);
	}
	store_tx_free(tx);
}

/* ---- groups and targets ---- */

static void survey_on_volume_alert(void *survey, const struct volume_alert *alert)
{
	survey_add(survey, volume_alert_describe(alert));
}

void survey_volumes(struct survey *sv)
{
	const struct alert_search search = {sv->store, sv->context->sched, sv->context->now_ms,
					    survey_on_volume_alert, sv};

	if (sv->only == NULL)
		volumes_list_alerts(search.store, search.sched, search.now_ms, search.fn,
				    search.arg);
	else if (sv->only->target != NULL)
		volumes_list_target_alerts(&search, sv->only->target);
	else
		volumes_list_data_alerts(&search, &sv->data);
}
