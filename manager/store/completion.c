#include "manager/store/completion.h"

#include "base/mem.h"
#include "proto/service_state.h"

struct ordered_map store_newest_tasks(const struct store *store, const Pb__Service *s)
{
	struct ordered_map newest = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		newest_tasks_add(&newest, t);
	return newest;
}

uint64_t store_count_completed_slots(const struct store *store, const Pb__Service *s)
{
	if (!service_may_complete(s))
		return 0;
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(store, s);

	return newest_tasks_count_completed(&newest, 0);
}

uint64_t store_count_stopped_slots(const struct store *store, const Pb__Service *s)
{
	if (!spec_follows_compose(s->spec))
		return 0;
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(store, s);

	return newest_tasks_count_stopped(&newest, s);
}

uint64_t store_count_unfinished_replicas(const struct store *store, const Pb__Service *s)
{
	uint64_t n_idle =
		store_count_completed_slots(store, s) + store_count_stopped_slots(store, s);

	return n_idle < s->spec->replicas ? s->spec->replicas - n_idle : 0;
}
