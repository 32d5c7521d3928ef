#include "cli/deploy/wait_lost_routes.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/wait_http.h"
#include "proto/container.h"
#include "proto/msg.h"

#include <sys/param.h>

enum {
	/* A program without a health check may be slow to start, and going back would cut it short. */
	NEW_TASKS_MS = 60 * 1000,
	OLD_TASKS_MS = 15 * 1000, /* only the proxies have to catch up */
	SILENT_MS = 2000,         /* they need a moment after any change */
	FIRST_LOOK_MS = 4000,     /* by then, a node has reported a new task's closed port */
	SHOWN_MAX = 5,
};

static int fetch_routes(struct waiting *waiting, uint64_t stack_id, uint64_t service_id,
			Pb__HttpListReply **ret, struct sw_error *err)
{
	Pb__HttpListRequest request = PB__HTTP_LIST_REQUEST__INIT;

	request.stack_id = stack_id;
	request.service_id = service_id;
	return client_call(waiting->client, METHOD_HttpList, &request.base, ret, err);
}

/* ---- before the change ---- */

void lost_routes_forget(struct waiting *waiting)
{
	sw_strv_free(take_ptr(&waiting->answering_routes));
}

void lost_routes_note(struct waiting *waiting, const Pb__HttpListReply *list)
{
	size_t n = 0;

	lost_routes_forget(waiting);
	for (size_t i = 0; list != NULL && i < list->n_addresses; i++) {
		if (*list->addresses[i]->answers_on == 0)
			continue;
		if (n == 0)
			waiting->answering_routes = sw_new_n(char *, list->n_addresses + 1);
		waiting->answering_routes[n++] = sw_strdup(list->addresses[i]->url);
	}
}

bool lost_routes_are_possible(const struct object_list *services)
{
	for (size_t i = 0; i < services->n_items; i++)
		if (spec_may_have_routes(((const Pb__Service *)services->items[i])->spec))
			return true;
	return false;
}

int lost_routes_note_service(struct waiting *waiting, const Pb__Service *s, struct sw_error *err)
{
	sw_automsg Pb__HttpListReply *list = NULL;

	if (!spec_may_have_routes(s->spec))
		return 0;
	int rc = fetch_routes(waiting, 0 /* no stack */, s->id, &list, err);

	lost_routes_note(waiting, list);
	return rc == SW_EUNSUPP ? 0 : rc; /* a manager of release 0.1 serves no routes */
}

/* ---- after the change ---- */

struct losses {
	Pb__HttpListReply *list; /* has only the lost routes among its addresses */
	const struct wait_scope *scope;
	struct sw_strmap answered; /* the set of their places */
	bool is_premature;         /* an answer may still be from before the change */
	bool has_timed_out;        /* the wait for the services has */
};

static void losses_fini(struct losses *l)
{
	msg_cleanup(&l->list);
	sw_strmap_fini(&l->answered, NULL);
}

/* A route that gains or loses its certificate is still the same route. */
static const char *place_of(const char *url)
{
	return strstr(url, "://") ?: url;
}

static const Pb__Service *service_of(const struct losses *l, const Pb__HttpAddress *a)
{
	return watch_service_named(l->scope->watch, a->service);
}

static bool wants_replicas(const struct wait_scope *scope, const Pb__Service *s)
{
	struct condition c = wait_scope_judge(scope, s).condition;
	bool has_none = s->spec->replicas == 0 && !service_is_global(s);
	bool is_stopped = s->stopped || (c.n_stopped > 0 && c.n_desired == 0);

	return !s->removing && !has_none && !is_stopped;
}

static bool is_lost(void *address, const void *losses)
{
	const Pb__HttpAddress *a = address;
	const struct losses *l = losses;

	if (*a->answers_on != 0 || !sw_strmap_has(&l->answered, place_of(a->url)))
		return false;
	const Pb__Service *s = service_of(l, a);

	if (s == NULL || !wants_replicas(l->scope, s))
		return false;
	/* What is still under way, such as an import behind a health check, may well end well. */
	return !l->has_timed_out ||
	       (!service_is_updating(s) && wait_scope_judge(l->scope, s).n_reached > 0);
}

/* A monitor period can be so short that nobody has looked at the new task's port yet. */
static bool has_unexamined_task(const struct wait_scope *scope, const Pb__Service *s)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(scope->watch, s->id);
	int64_t now_ms = sw_wall_ms() + scope->watch->clock_offset_ms;

	for (size_t i = 0; i < tasks.n; i++) {
		const Pb__Task *t = tasks.items[i];
		bool was_examined = t->awaits_ports || t->health == PB__TASK_HEALTH__HEALTH_HEALTHY;

		if (task_is_serving(t) && !was_examined &&
		    now_ms - task_up_since_ms(t) < FIRST_LOOK_MS)
			return true;
	}
	return false;
}

static bool is_premature(const struct losses *l)
{
	for (size_t i = 0; i < l->list->n_addresses; i++) {
		const Pb__HttpAddress *a = l->list->addresses[i];
		const Pb__Service *s =
			sw_strmap_has(&l->answered, place_of(a->url)) ? service_of(l, a) : NULL;

		if (s != NULL && has_unexamined_task(l->scope, s))
			return true;
	}
	return l->list->pending;
}

static int find_losses(struct waiting *waiting, uint64_t stack_id, struct losses *l,
		       struct sw_error *err)
{
	for (char **url = waiting->answering_routes; url != NULL && *url != NULL; url++)
		sw_strmap_set(&l->answered, place_of(*url), l);
	lost_routes_forget(waiting);
	msg_cleanup(&l->list);
	if (fetch_routes(waiting, stack_id, l->scope->service_id, &l->list, err) != 0)
		return err->code;
	l->is_premature = is_premature(l);
	msg_filter(l->list->addresses, &l->list->n_addresses, is_lost, l);
	return 0;
}

static const char *cause_of(const Pb__HttpListReply *list, const Pb__HttpAddress *a)
{
	if (a->n_dead_ends > 0)
		return a->dead_ends[0];
	for (size_t i = 0; i < list->n_nodes; i++)
		if (*list->nodes[i]->problem != 0)
			return list->nodes[i]->problem;
	return "no proxy reaches a task";
}

static void print_way_back(FILE *f, const Pb__Service *s, bool is_of_stack)
{
	const char *stack = msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL);

	if (is_of_stack && stack != NULL)
		fprintf(f, "To go back, run: swarmctl stack rollback %s\n", stack);
	else if (s->prev_spec != NULL)
		fprintf(f, "To go back, run: swarmctl service rollback %s\n", s->spec->name);
	else
		fprintf(f, "To see why, run: swarmctl explain %s\n", s->spec->name);
}

static int report_losses(struct waiting *waiting, const struct losses *l, struct sw_error *err)
{
	const Pb__HttpListReply *list = l->list;
	const Pb__HttpAddress *first = list->addresses[0];

	for (size_t i = 0; i < MIN(list->n_addresses, (size_t)SHOWN_MAX); i++)
		fprintf(waiting->out->err, "%s: %s no longer answers: %s\n",
			list->addresses[i]->service, list->addresses[i]->url,
			cause_of(list, list->addresses[i]));
	if (list->n_addresses > SHOWN_MAX)
		fprintf(waiting->out->err, "Nor do %zu more: see \"swarmctl http ls\"\n",
			list->n_addresses - SHOWN_MAX);
	if (!waiting->has_replaced_data)
		print_way_back(waiting->out->err, service_of(l, first),
			       l->scope->terms.is_of_stack);
	*waiting->out->exit_status = EXIT_PAUSED;
	return sw_fail(err, SW_EPRECOND, "%s answered before this change, and does not now",
		       first->url);
}

static bool has_new_task(const struct wait_scope *scope, const Pb__Service *s)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(scope->watch, s->id);

	for (size_t i = 0; i < tasks.n; i++)
		if (task_is_serving(tasks.items[i]) &&
		    task_up_since_ms(tasks.items[i]) >= scope->terms.command_start_ms)
			return true;
	return false;
}

static uint64_t find_deadline_ms(const struct losses *l, uint64_t began_ms)
{
	uint64_t wait_ms = OLD_TASKS_MS;

	for (size_t i = 0; i < l->list->n_addresses; i++)
		if (has_new_task(l->scope, service_of(l, l->list->addresses[i])))
			wait_ms = NEW_TASKS_MS;
	uint64_t deadline_ms = MIN(began_ms + wait_ms, l->scope->watch->deadline_ms);

	/* Even a command whose time is up must not take the proxies' delay for a loss. */
	return MAX(deadline_ms, began_ms + SILENT_MS);
}

int lost_routes_check(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id,
		      struct sw_error *err)
{
	sw_auto(losses) struct losses l = {.scope = scope};
	struct sw_backoff backoff = {.first_ms = 10, .max_ms = 500};
	uint64_t began_ms = sw_mono_ms();
	bool has_announced = waiting->out->is_quiet;

	if (waiting->answering_routes == NULL)
		return 0;
	for (;; client_backoff_sleep(&backoff)) {
		if (find_losses(waiting, stack_id, &l, err) != 0)
			return sw_wrap(err,
				       "the tasks are running, but their routes can't be checked");
		bool has_losses = l.list->n_addresses > 0;
		bool is_overdue = sw_mono_ms() >= find_deadline_ms(&l, began_ms);

		if (!has_losses && (!l.is_premature || is_overdue))
			return 0;
		if (is_overdue)
			return report_losses(waiting, &l, err);
		if (!has_losses || has_announced || sw_mono_ms() < began_ms + SILENT_MS)
			continue;
		fprintf(reporter_progress(waiting->out), "Waiting for %s to answer again\n",
			l.list->addresses[0]->url);
		fflush(reporter_progress(waiting->out));
		has_announced = true;
	}
}

int lost_routes_explain_failure(struct waiting *waiting, const struct wait_scope *scope,
				uint64_t stack_id, struct sw_error *err)
{
	sw_auto(losses) struct losses l = {.scope = scope,
					   .has_timed_out = err->code == SW_ETIMEOUT};
	struct sw_error ignored; /* the failure that is known matters more */

	/* After a pause or a rollback, the report has said what runs, and what to do. */
	if (waiting->answering_routes == NULL || *waiting->out->exit_status != 0 ||
	    !scope->watch->is_complete)
		return err->code;
	if (find_losses(waiting, stack_id, &l, &ignored) != 0 || l.list->n_addresses == 0)
		return err->code;
	reporter_print_error(waiting->out, err);
	return report_losses(waiting, &l, err);
}
