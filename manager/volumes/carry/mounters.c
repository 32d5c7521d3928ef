#include "manager/volumes/carry/mounters.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/sched.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdlib.h>
#include <string.h>

enum { NAMED_MAX = 4 }; /* a message counts the other services */

static bool slot_mounts(const Pb__Service *s, uint32_t slot, const char *name)
{
	sw_auto(ties) struct ties ties = ties_mounted_by(s, slot);

	for (size_t i = 0; i < ties.n; i++)
		if (member_contains(name, ties.items[i].name) ||
		    member_contains(ties.items[i].name, name))
			return true;
	return false;
}

/*
 * The same path on another node is other data. But a service without tasks, such as a nightly job,
 * counts if its next one could run on this node.
 */
static bool service_mounts(const struct store *store, const Pb__Service *s, const Pb__VolumeCopy *c)
{
	const Pb__Node *node = store_node(store, c->node_id);
	struct store_iter it = {0};
	bool has_tasks = false;

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		if (!task_counts_as_replica(t) || t->node_id == 0)
			continue;
		if (t->node_id == c->node_id && slot_mounts(s, t->slot, c->name))
			return true;
		has_tasks = true;
	}
	bool may_start_there = !has_tasks && !s->one_off && node != NULL &&
			       sched_node_is_eligible_for_spec(s->spec->task, node);

	return may_start_there && slot_mounts(s, 1, c->name);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static char *join_names(char **names)
{
	struct sw_buf text = SW_BUF_INIT(SIZE_MAX);
	size_t n = sw_strv_len(names);

	qsort(names, n, sizeof *names, compare_names);
	for (size_t i = 0; i < n && i < NAMED_MAX; i++) {
		if (i > 0)
			sw_buf_add_str(&text, i == n - 1 ? " and " : ", ");
		sw_buf_add_str(&text, names[i]);
	}
	if (n > NAMED_MAX)
		sw_buf_addf(&text, " and %zu more", n - NAMED_MAX);
	return sw_buf_take(&text);
}

char *mounters_name(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const struct store *store = store_tx_get_store(tx);
	sw_autostrv char **names = NULL;
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, o->id);

		if (s == NULL || s->removing || !service_mounts(store, s, c))
			continue;
		const Pb__StandaloneContainer *plain = s->spec->task->standalone;

		names = sw_strv_add(names, plain != NULL ? plain->name : s->spec->name);
	}
	return names != NULL ? join_names(names) : NULL;
}

void mounters_warn(const struct store_tx *tx, const Pb__VolumeCopy *c, char ***warnings,
		   size_t *n_warnings)
{
	sw_autofree char *names = mounters_name(tx, c), *shown = member_display_name(c->name);

	if (names != NULL)
		msg_add(warnings, n_warnings,
			sw_asprintf("%s will continue to use %s, and will not see what is written "
				    "to the copy",
				    names, shown));
}

bool mounters_exist_anywhere(const struct store *s, const char *name)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		const Pb__Service *service = (const Pb__Service *)o;

		for (uint32_t slot = 0;
		     !service->removing && slot <= (service->spec->replicas ?: 1); slot++)
			if (slot_mounts(service, slot, name))
				return true;
	}
	return false;
}
