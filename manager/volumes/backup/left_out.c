#include "manager/volumes/backup/left_out.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "proto/data/data_mark.h"
#include "proto/task_state.h"

enum use { USE_UNKNOWN, USE_NONE, USE_WRITTEN };

static bool has_started_present_spec(const struct store_tx *tx, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_get_store(tx), s->id, &it)) != NULL;)
		if (t->revision_id == s->revision_id && task_state_info(t->state)->started)
			return true;
	return false;
}

static enum use find_use(const struct store_tx *tx, const Pb__Service *s, const struct tie *tie)
{
	bool has_started = has_started_present_spec(tx, s), is_unchanged = false;
	struct copy_iter it = {0};

	/* The record is about an earlier spec, and the new one may have a named volume there. */
	if (tie->kind == TIE_ANONYMOUS && !has_started)
		return USE_UNKNOWN;
	for (const Pb__VolumeCopy *c; (c = copies_next(tx, tie->name, &it)) != NULL;) {
		if (!c->unchanged && c->n_users > 0)
			return USE_WRITTEN;
		is_unchanged |= c->unchanged;
	}
	/* A task that has left no record has found a file server, a socket or the like. */
	return has_started || is_unchanged ? USE_NONE : USE_UNKNOWN;
}

static bool can_be_member(const struct store_tx *tx, const Pb__Service *s, const struct tie *tie)
{
	const Pb__VolumeCopy *c = copies_next(tx, tie->name, &(struct copy_iter){0});
	const Pb__Mount *m;

	if (tie->kind == TIE_VOLUME || copies_find_group(tx, tie->name) != NULL)
		return true;
	if (tie->kind == TIE_ANONYMOUS)
		return c == NULL || members_why_not(tx, c) == NULL;
	m = s->spec->task->container->mounts[tie->mount_index];
	/* A file that the project has sent is no data until a container writes to it. */
	bool is_unfit = m->project != NULL && m->project->is_file && c != NULL &&
			members_why_no_file(
				tx, store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id)) != NULL;

	return m->project != NULL && !is_unfit && member_name_is_valid(tie->name);
}

static void add(struct sw_buf *list, const Pb__Service *s, const char *noun, const char *name)
{
	sw_buf_addf(list, "%s%s%.200s of %s", list->len > 0 ? ", " : "", noun, name, s->spec->name);
}

/* The managers learn of an image's VOLUME only from a task, and not where it is mounted. */
static void add_anonymous(const Pb__Service *s, enum use use, struct sw_buf *list)
{
	const Pb__ContainerSpec *c = s->spec->task->container;
	bool is_declared = false;

	for (size_t i = 0; i < c->n_mounts; i++) {
		const Pb__Mount *m = c->mounts[i];

		if (m->type != PB__MOUNT_TYPE__MOUNT_VOLUME || *m->source != 0 || m->read_only)
			continue;
		is_declared = true;
		if (!m->cache && !data_mark_is_disposable(s->spec, m))
			add(list, s, "the anonymous volume at ", m->target);
	}
	if (!is_declared && use == USE_WRITTEN)
		add(list, s, "the anonymous volume for a VOLUME in the image", "");
}

bool left_out_is_disposable(const Pb__Service *s, const struct tie *tie)
{
	return tie->mount_index != SIZE_MAX &&
	       data_mark_is_disposable(s->spec, s->spec->task->container->mounts[tie->mount_index]);
}

void left_out_add_service(const struct store_tx *tx, const Pb__Service *s, bool is_forecast,
			  struct sw_buf *list)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);

	for (const struct tie *tie = ties.items;
	     !s->one_off && tie != NULL && tie < ties.items + ties.n; tie++) {
		enum use use = find_use(tx, s, tie);
		sw_autofree char *name = member_display_name(tie->name);

		if (use == USE_NONE || (use == USE_UNKNOWN && !is_forecast) ||
		    left_out_is_disposable(s, tie))
			continue;
		if (!tie_is_unnamed(tie->name)) {
			if (tie->hold != HOLD_NONE && !can_be_member(tx, s, tie))
				add(list, s, "", name);
		} else if (use == USE_WRITTEN || tie->hold == HOLD_NONE) {
			add_anonymous(s, use, list);
		}
	}
}

char *left_out_of_group(const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(LEFT_OUT_MAX_BYTES);
	sw_auto(gathering) struct gathering x = {0};

	members_gather_group(tx, g, &x);
	for (size_t i = 0; i < x.n_services; i++)
		left_out_add_service(tx, x.services[i], /* is_forecast */ false, &list);
	if (list.len == 0)
		return NULL;
	return sw_asprintf("%s%s", sw_buf_str(&list), list.overflow ? ", and more" : "");
}
