#include "manager/history/summary.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/history/marks.h"
#include "proto/container.h"
#include "proto/monitor/history_figures.h"
#include "proto/msg.h"

#define DAY_MS (INT64_C(24) * 60 * 60 * 1000)

enum { DEFAULT_STEPS = 360, NOTICES_MAX = 20, NOTICE_BYTES_MAX = 300, SLACK_MS = 10 * 60 * 1000 };

struct summary {
	const struct store *store;
	Pb__NodeHistoryRequest *request;
	char **names;     /* those that the operator has asked for */
	int64_t until_ms; /* the end of the span */
	int64_t due_ms;   /* every node should have its samples up to this time */
	struct history_table table;
	uint32_t *weights; /* for each step, the most intervals that a node has sampled in it */
	bool *is_missed;   /* for each step, whether a node should have recorded it but has not */
	struct sw_strmap route_services; /* route -> the name of its service, owned */
	struct ordered_map marks;        /* owns a Pb__KeptMark for each identity */
	bool lacks_marks;
	bool is_shortened; /* the span was to begin before the oldest samples */
	char **notices;
	size_t n_nodes_missing;
};

static const char *hostname_of(const Pb__Node *n)
{
	return n->description != NULL ? n->description->hostname : "?";
}

static bool is_wanted(const struct summary *s, const char *name)
{
	return s->names == NULL || sw_strv_has(s->names, name);
}

/* ---- the request ---- */

/* A step must be long enough to hold a sample of every node. */
static int64_t longest_interval_ms(const struct store *store)
{
	int64_t longest = HISTORY_INTERVAL_MIN_MS;
	const struct store_object *o;

	for (struct store_iter it = {0};
	     (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__NodeDescription *d = ((const Pb__Node *)o)->description;

		if (d == NULL || d->history_interval_ms == 0 ||
		    d->history_interval_ms > HISTORY_INTERVAL_MS)
			return HISTORY_INTERVAL_MS;
		longest = d->history_interval_ms > longest ? d->history_interval_ms : longest;
	}
	return longest;
}

static int64_t divide_up(int64_t a, int64_t b)
{
	return (a + b - 1) / b;
}

static void choose_steps(struct summary *s, int64_t since_ms, uint32_t max_steps, int64_t now_ms)
{
	Pb__NodeHistoryRequest *r = s->request;
	int64_t interval_ms = longest_interval_ms(s->store), unit_ms, step_ms;

	r->coarse = since_ms < now_ms - 2 * DAY_MS - SLACK_MS;
	unit_ms = r->coarse ? HISTORY_COARSE_MS : interval_ms;
	r->since_ms = since_ms - since_ms % unit_ms;
	max_steps = max_steps < HISTORY_STEPS_MAX ? max_steps : HISTORY_STEPS_MAX;
	step_ms = divide_up(s->until_ms - r->since_ms, max_steps * unit_ms) * unit_ms;
	r->step_ms = (uint64_t)step_ms;
	r->n_steps = (uint32_t)divide_up(s->until_ms - r->since_ms, step_ms);
	s->due_ms = now_ms - 2 * interval_ms;
}

/* A route is named as in the access log: by its rule's host and path. */
static void find_route_services(struct summary *s)
{
	const struct store_object *o;

	for (struct store_iter it = {0};
	     (o = store_next(s->store, PB__KIND__KIND_HTTP_SITE, &it)) != NULL;) {
		const Pb__HttpSite *site = (const Pb__HttpSite *)o;
		const Pb__Service *service = store_service(s->store, site->id);

		for (size_t i = 0; service != NULL && i < site->n_rules; i++) {
			sw_autofree char *route =
				sw_asprintf("%s%s", site->rules[i]->host, site->rules[i]->path);

			if (!is_wanted(s, route) || sw_strmap_has(&s->route_services, route))
				continue;
			sw_strmap_set(&s->route_services, route, sw_strdup(service->spec->name));
			if (s->names != NULL)
				msg_add_str(&s->request->marked, &s->request->n_marked,
					    service->spec->name);
		}
	}
}

static void add_mark(struct summary *s, const Pb__KeptMark *m, const Pb__Node *source);

int summary_new(const struct store *store, const Pb__HistoryRequest *request, int64_t now_ms,
		struct summary **ret, struct sw_error *err)
{
	int64_t oldest_ms = now_ms > 30 * DAY_MS ? now_ms - 30 * DAY_MS : 0;
	int64_t since_ms = request->since_ms > oldest_ms ? request->since_ms : oldest_ms;
	int64_t until_ms =
		request->until_ms != 0 && request->until_ms < now_ms ? request->until_ms : now_ms;
	sw_automsg Pb__KeptMarks *marks = NULL;
	Pb__NodeHistoryRequest *r;
	struct summary *s;

	if ((unsigned)request->kind >= HISTORY_N_KINDS)
		return sw_fail(err, SW_EINVAL,
			       "history is recorded for services, routes and nodes");
	if (request->n_names > HISTORY_SUBJECTS_MAX)
		return sw_fail(err, SW_EINVAL, "expected at most %d names, found %zu",
			       HISTORY_SUBJECTS_MAX, request->n_names);
	if (until_ms <= oldest_ms)
		return sw_fail(err, SW_EINVAL, "history covers 30 days: choose a later time");
	if (until_ms <= since_ms)
		return sw_fail(err, SW_EINVAL,
			       "the span must begin in the past, and before it ends");
	s = sw_new(struct summary);
	*s = (struct summary){.store = store, .until_ms = until_ms};
	s->is_shortened = request->since_ms != 0 && request->since_ms < oldest_ms - SLACK_MS;
	s->request = r = msg_new(&pb__node_history_request__descriptor);
	r->kind = request->kind;
	for (size_t i = 0; i < request->n_names; i++) {
		s->names = sw_strv_add(s->names, request->names[i]);
		if (r->kind != PB__HISTORY_KIND__HISTORY_NODE) /* a node stores its own under "" */
			msg_add_str(&r->names, &r->n_names, request->names[i]);
		if (r->kind != PB__HISTORY_KIND__HISTORY_ROUTE)
			msg_add_str(&r->marked, &r->n_marked, request->names[i]);
	}
	if (r->kind == PB__HISTORY_KIND__HISTORY_ROUTE)
		find_route_services(s);
	choose_steps(s, since_ms, request->max_steps ?: DEFAULT_STEPS, now_ms);
	s->table = (struct history_table){r->kind, r->n_steps};
	s->weights = sw_new_n(uint32_t, r->n_steps);
	s->is_missed = sw_new_n(bool, r->n_steps);
	marks = marks_from_store(store, r->since_ms);
	for (size_t i = marks->n_marks; i-- > 0;)
		add_mark(s, marks->marks[i], NULL);
	*ret = s;
	return 0;
}

const Pb__NodeHistoryRequest *summary_request(const struct summary *s)
{
	return s->request;
}

bool summary_needs_node(const struct summary *s, const Pb__Node *n)
{
	return s->request->kind != PB__HISTORY_KIND__HISTORY_NODE || is_wanted(s, hostname_of(n)) ||
	       n->spec->role == PB__NODE_ROLE__MANAGER; /* which keeps the alerts */
}

/* ---- the nodes' answers ---- */

/* A worker may tell only of exits, and the text says which node has told. */
static bool is_credible(const Pb__KeptMark *m, const Pb__Node *source)
{
	if (sw_streq(m->mark->kind, "exit"))
		return m->subject_kind == PB__HISTORY_KIND__HISTORY_SERVICE;
	return (source == NULL || source->spec->role == PB__NODE_ROLE__MANAGER) &&
	       (sw_streq(m->mark->kind, "deploy") || sw_streq(m->mark->kind, "alert"));
}

static char *mark_text(const Pb__KeptMark *m, const Pb__Node *source)
{
	if (source == NULL || !sw_streq(m->mark->kind, "exit"))
		return sw_strdup(m->mark->text);
	if (m->count <= 1)
		return sw_asprintf("%.140s, on %s", m->mark->text, hostname_of(source));
	return sw_asprintf("%.140s, on %s (%u such exits in 10 minutes)", m->mark->text,
			   hostname_of(source), m->count);
}

/* `source` is NULL for the marks from this manager's state. */
static void add_mark(struct summary *s, const Pb__KeptMark *m, const Pb__Node *source)
{
	const Pb__NodeHistoryRequest *r = s->request;
	bool is_of_node = m->subject_kind == PB__HISTORY_KIND__HISTORY_NODE;
	sw_autofree char *text = NULL;
	struct ordered_map_key identity;
	Pb__KeptMark *kept;

	if (m->mark == NULL || !is_credible(m, source) || m->mark->time_ms >= s->until_ms ||
	    m->mark->time_ms <= 0 || is_of_node != (r->kind == PB__HISTORY_KIND__HISTORY_NODE) ||
	    strlen(m->subject) > HISTORY_NAME_MAX ||
	    !history_selects(r->marked, r->n_marked, m->subject))
		return;
	bool is_per_node = source != NULL && sw_streq(m->mark->kind, "exit");

	identity = ordered_map_pair_key(sw_hash_str(m->subject) + (is_per_node ? source->id : 0),
					m->key);
	kept = ordered_map_get(&s->marks, identity);
	if (kept == NULL) {
		text = mark_text(m, source);
		kept = history_mark_new(m->subject_kind, m->subject, m->mark->kind, m->key,
					m->mark->time_ms, text);
		ordered_map_set(&s->marks, identity, kept);
	}
	if (sw_streq(m->mark->kind, "alert") && m->mark->end_ms > kept->mark->end_ms)
		kept->mark->end_ms = m->mark->end_ms;
}

static bool is_well_formed(const struct summary *s, const Pb__NodeHistory *h)
{
	size_t max_rows =
		s->table.kind == PB__HISTORY_KIND__HISTORY_NODE ? 1 : HISTORY_SUBJECTS_MAX;

	if (h->n_rows > max_rows || h->n_marks > HISTORY_MARKS_MAX || h->n_weights != h->n_recorded)
		return false;
	for (size_t i = 0; i < h->n_recorded; i++)
		if (h->recorded[i] >= s->table.n_steps)
			return false;
	for (size_t i = 0; i < h->n_rows; i++)
		if (!history_table_accepts(&s->table, h->rows[i]))
			return false;
	return true;
}

static void add_notice(struct summary *s, const Pb__Node *n, const char *phrase)
{
	sw_autofree char *text = sw_asprintf("%s %s", hostname_of(n), phrase);
	sw_autofree char *notice = sw_shorten(text, NOTICE_BYTES_MAX);

	if (s->n_nodes_missing++ < NOTICES_MAX)
		s->notices = sw_strv_add(s->notices, notice);
}

/* Returns whether the node lacks a step that it has had the time to record. `h` may be NULL. */
static bool note_recorded_steps(struct summary *s, const Pb__Node *n, const Pb__NodeHistory *h)
{
	const Pb__NodeHistoryRequest *r = s->request;
	sw_autofree bool *has_step = sw_new_n(bool, r->n_steps);
	bool has_gap = false;

	for (size_t i = 0; h != NULL && i < h->n_recorded; i++) {
		has_step[h->recorded[i]] = true;
		if (h->weights[i] > s->weights[h->recorded[i]])
			s->weights[h->recorded[i]] = h->weights[i];
	}
	for (uint32_t i = 0; i < r->n_steps; i++) {
		int64_t begin_ms = r->since_ms + (int64_t)(i * r->step_ms);
		int64_t end_ms = begin_ms + (int64_t)r->step_ms;

		if (has_step[i] || end_ms <= n->created_ms)
			continue;
		s->is_missed[i] = true;
		has_gap |= begin_ms > n->created_ms + 2 * HISTORY_INTERVAL_MIN_MS &&
			   end_ms < s->due_ms;
	}
	return has_gap;
}

void summary_add_node(struct summary *s, uint64_t node_id, const Pb__NodeHistory *answer,
		      const char *error)
{
	const Pb__Node *n = store_node(s->store, node_id);
	bool is_of_nodes = s->table.kind == PB__HISTORY_KIND__HISTORY_NODE;

	if (n == NULL)
		return;
	if (answer == NULL || !is_well_formed(s, answer)) {
		note_recorded_steps(s, n, NULL);
		add_notice(s, n, answer == NULL ? error : "has sent a malformed answer");
		return;
	}
	if (note_recorded_steps(s, n, answer) && !is_of_nodes)
		add_notice(s, n, "recorded nothing during a part of this time");
	for (size_t i = 0; i < answer->n_rows; i++) {
		const char *name = is_of_nodes ? hostname_of(n) : answer->rows[i]->name;

		if (is_wanted(s, name))
			history_table_add_node(&s->table, name, answer->rows[i]);
	}
	for (size_t i = 0; i < answer->n_marks; i++)
		add_mark(s, answer->marks[i], n);
	s->table.is_cut |= answer->lacks_rows;
	s->lacks_marks |= answer->lacks_marks;
}

/* ---- the reply ---- */

static Pb__HistorySeries *series_new(const char *metric, uint32_t n_steps)
{
	Pb__HistorySeries *series = msg_new(&pb__history_series__descriptor);

	msg_set_str(&series->metric, metric);
	series->steps = sw_new_n(uint32_t, n_steps);
	series->values = sw_new_n(uint64_t, n_steps);
	return series;
}

static void series_add(Pb__HistorySeries *series, uint32_t step, uint64_t value)
{
	series->steps[series->n_steps++] = step;
	series->values[series->n_values++] = value;
}

static void add_series_unless_empty(Pb__History *h, Pb__HistorySeries *owned_series)
{
	if (owned_series->n_steps > 0)
		msg_add(&h->series, &h->n_series, owned_series);
	else
		msg_free(&owned_series->base);
}

/*
 * The nodes' peaks within a step can't be added, because a task that has moved would count twice.
 * The peak of the sum is at least the highest of them, and at least the mean of the sum.
 */
static void estimate_memory_peaks(const struct summary *s, struct history_subject *service)
{
	for (size_t i = 0; i < s->table.n_steps; i++) {
		uint64_t *cell = service->values + i * SERVICE_N_FIGURES;
		uint64_t mean = cell[SERVICE_MEMORY_SUM] / (s->weights[i] ?: 1);

		if (mean > cell[SERVICE_MEMORY])
			cell[SERVICE_MEMORY] = mean;
	}
}

/* Of a service that is gone, the samples tell. If it never ran, the stacks' events may. */
static char *find_stack(const struct summary *s, const char *service,
			const struct history_subject *subject)
{
	const Pb__Service *current =
		(const Pb__Service *)store_find_by_name(s->store, PB__KIND__KIND_SERVICE, service);
	const struct store_object *o;
	const char *longest = "";

	if (current != NULL)
		return sw_strdup(
			msg_kv_get(current->spec->labels, current->spec->n_labels, STACK_LABEL)
				?: "");
	for (size_t i = s->table.n_steps; subject != NULL && i-- > 0;) {
		uint64_t length = subject->values[i * SERVICE_N_FIGURES + SERVICE_STACK_LENGTH];

		if (subject->has_step[i])
			return sw_strndup(service, length < strlen(service) ? length : 0);
	}
	for (struct store_iter it = {0};
	     (o = store_next(s->store, PB__KIND__KIND_EVENT, &it)) != NULL;) {
		const Pb__Event *e = (const Pb__Event *)o;

		if (sw_streq(e->kind, "stack") && strlen(e->name) > strlen(longest) &&
		    *(sw_skip_prefix(service, e->name) ?: "") == '_')
			longest = e->name;
	}
	return sw_strdup(longest);
}

/* A service or route that no node tells of was idle, provided that every node was recording. */
static void add_figures(const struct summary *s, const struct history_subject *subject,
			Pb__History *h)
{
	const struct history_kind *kind = &history_kinds[s->table.kind];
	bool may_be_idle = s->table.kind != PB__HISTORY_KIND__HISTORY_NODE;

	for (size_t f = 0; f < kind->n_figures && kind->figures[f].metric != NULL; f++) {
		Pb__HistorySeries *series = series_new(kind->figures[f].metric, s->table.n_steps);
		bool is_limit = sw_streq(series->metric, "memory_limit");

		for (uint32_t i = 0; i < s->table.n_steps; i++) {
			uint64_t value = subject->values[i * kind->n_figures + f];
			bool is_idle = may_be_idle && s->weights[i] > 0 && !s->is_missed[i];

			if ((subject->has_step[i] || is_idle) && !(is_limit && value == 0))
				series_add(series, i, value);
		}
		add_series_unless_empty(h, series);
	}
}

static void add_latencies(const struct summary *s, const struct history_subject *route,
			  Pb__History *h)
{
	Pb__HistorySeries *mean = series_new("latency", s->table.n_steps);
	Pb__HistorySeries *p95 = series_new("latency_p95", s->table.n_steps);

	for (uint32_t i = 0; i < s->table.n_steps; i++) {
		const uint64_t *cell = route->values + (size_t)i * ROUTE_N_FIGURES;
		struct sw_histogram durations = {0};
		uint64_t n = 0;

		for (size_t k = 0; k < SW_HISTOGRAM_BUCKETS; k++)
			n += durations.counts[k] = cell[ROUTE_BUCKETS + k];
		if (n == 0)
			continue;
		series_add(mean, i, cell[ROUTE_DURATION_US] / n);
		series_add(p95, i, (uint64_t)(sw_histogram_quantile(&durations, 0.95) * 1e6 + 0.5));
	}
	add_series_unless_empty(h, mean);
	add_series_unless_empty(h, p95);
}

static int compare_marks(const void *a, const void *b)
{
	const Pb__KeptMark *x = *(Pb__KeptMark *const *)a, *y = *(Pb__KeptMark *const *)b;

	if (x->mark->time_ms != y->mark->time_ms)
		return x->mark->time_ms < y->mark->time_ms ? -1 : 1;
	return strcmp(x->mark->text, y->mark->text);
}

/*
 * Returns the marks that touch the span, oldest first. If there are too many, the oldest exits go,
 * so that no worker can push out a deploy or an alert.
 */
static Pb__KeptMarks *take_marks(struct summary *s)
{
	Pb__KeptMarks *all = msg_new(&pb__kept_marks__descriptor);
	struct ordered_map_iter it = ordered_map_begin(&s->marks);
	size_t n_kept = 0, n_surplus;

	for (Pb__KeptMark *m; (m = ordered_map_next(&it)) != NULL;) {
		bool is_alert = sw_streq(m->mark->kind, "alert");

		/* No manager's node was there to see the end. */
		if (is_alert && m->mark->end_ms == 0 && !marks_alert_is_open(s->store, m))
			m->mark->end_ms = m->mark->time_ms;
		if (is_alert && m->mark->end_ms != 0 && m->mark->end_ms < s->request->since_ms)
			msg_free(&m->base);
		else
			msg_add(&all->marks, &all->n_marks, m);
	}
	ordered_map_fini(&s->marks);
	if (all->n_marks > 0)
		qsort(all->marks, all->n_marks, sizeof(Pb__KeptMark *), compare_marks);
	n_surplus = all->n_marks > HISTORY_MARKS_MAX ? all->n_marks - HISTORY_MARKS_MAX : 0;
	s->lacks_marks |= n_surplus > 0;
	for (size_t i = 0; i < all->n_marks; i++) {
		if (i - n_kept < n_surplus && sw_streq(all->marks[i]->mark->kind, "exit"))
			msg_free(&all->marks[i]->base);
		else
			all->marks[n_kept++] = all->marks[i];
	}
	all->n_marks = n_kept;
	return all;
}

/* Several routes can show the same mark, so `budget` limits the copies. */
static void add_marks(struct summary *s, const Pb__KeptMarks *marks, size_t *budget, Pb__History *h)
{
	const char *subject = s->table.kind == PB__HISTORY_KIND__HISTORY_ROUTE
				      ? sw_strmap_get(&s->route_services, h->name)
				      : h->name;

	for (size_t i = 0; subject != NULL && i < marks->n_marks; i++) {
		if (!sw_streq(marks->marks[i]->subject, subject))
			continue;
		s->lacks_marks |= *budget == 0;
		if (*budget == 0)
			return;
		--*budget;
		msg_add(&h->marks, &h->n_marks, msg_clone(&marks->marks[i]->mark->base));
	}
}

static void add_notices(const struct summary *s, Pb__HistoryReply *reply)
{
	sw_autofree char *more = sw_asprintf("the history of %zu more nodes is incomplete",
					     s->n_nodes_missing - NOTICES_MAX);

	for (size_t i = 0; i < sw_strv_len(s->notices); i++)
		msg_add_str(&reply->notices, &reply->n_notices, s->notices[i]);
	if (s->n_nodes_missing > NOTICES_MAX)
		msg_add_str(&reply->notices, &reply->n_notices, more);
	if (s->is_shortened)
		msg_add_str(&reply->notices, &reply->n_notices,
			    "history covers 30 days: the span begins there");
	if (s->table.is_cut)
		msg_add_str(&reply->notices, &reply->n_notices,
			    "there are too many to show them all: ask for some by name");
	if (s->lacks_marks)
		msg_add_str(&reply->notices, &reply->n_notices,
			    "some marks are left out: choose a shorter time, or fewer names");
}

void summary_finish(struct summary *owned_summary, Pb__HistoryReply *reply)
{
	struct summary *s = owned_summary;
	sw_automsg Pb__KeptMarks *marks = take_marks(s);
	size_t mark_budget = 2 * (size_t)HISTORY_MARKS_MAX;

	/* A service whose tasks never ran has marks only, and a route may have had no request. */
	for (size_t i = 0; s->table.kind != PB__HISTORY_KIND__HISTORY_ROUTE && i < marks->n_marks;
	     i++)
		history_table_subject(&s->table, marks->marks[i]->subject);
	for (size_t i = 0; i < s->route_services.n_entries; i++)
		history_table_subject(&s->table, s->route_services.entries[i].key);
	reply->since_ms = s->request->since_ms;
	reply->step_ms = s->request->step_ms;
	reply->n_steps = s->request->n_steps;
	for (size_t i = 0; i < s->table.subjects.n_entries; i++) {
		const struct sw_strmap_entry *e = &s->table.subjects.entries[i];
		Pb__History *h = msg_new(&pb__history__descriptor);

		msg_set_str(&h->name, e->key);
		msg_set_str(&h->service, sw_strmap_get(&s->route_services, e->key) ?: "");
		if (s->table.kind == PB__HISTORY_KIND__HISTORY_SERVICE) {
			estimate_memory_peaks(s, e->value);
			h->stack = find_stack(s, h->name, e->value);
		} else if (*h->service != 0) {
			h->stack = find_stack(s, h->service, NULL);
		}
		add_figures(s, e->value, h);
		if (s->table.kind == PB__HISTORY_KIND__HISTORY_ROUTE)
			add_latencies(s, e->value, h);
		add_marks(s, marks, &mark_budget, h);
		msg_add(&reply->histories, &reply->n_histories, h);
	}
	add_notices(s, reply);
	history_table_fini(&s->table);
	sw_strmap_fini(&s->route_services, free);
	sw_strv_free(s->notices);
	sw_strv_free(s->names);
	msg_free(&s->request->base);
	free(s->weights);
	free(s->is_missed);
	free(s);
}
