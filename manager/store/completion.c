#include "manager/store/completion.h"

#include "base/mem.h"
#include "proto/route/http_route.h"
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

	return newest_tasks_count_completed(&newest, s);
}

uint64_t store_count_stopped_slots(const struct store *store, const Pb__Service *s)
{
	if (!spec_follows_compose(s->spec))
		return 0;
	sw_auto(ordered_map) struct ordered_map newest = store_newest_tasks(store, s);

	return newest_tasks_count_stopped(&newest, s);
}

struct condition store_begin_condition(const struct store *store, const Pb__Service *s,
				       int64_t now_ms)
{
	return (struct condition){.service = s,
				  .now_ms = now_ms,
				  .has_route = http_site_forwards(store_http_site(store, s->id))};
}

struct condition store_judge(const struct store *store, const Pb__Service *s, int64_t now_ms)
{
	struct condition c = store_begin_condition(store, s, now_ms);
	sw_auto(task_list) struct task_list tasks = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		task_list_add(&tasks, t);
	condition_judge(&c, &tasks);
	return c;
}
