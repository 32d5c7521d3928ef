#include "proto/monitor/history_figures.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

static const struct history_figure service_figures[SERVICE_N_FIGURES] = {
	[SERVICE_CPU] = {"cpu", HISTORY_MEAN, HISTORY_SUM},
	[SERVICE_MEMORY] = {"memory", HISTORY_MAX, HISTORY_MAX},
	[SERVICE_TASK_MEMORY] = {"task_memory", HISTORY_MAX, HISTORY_MAX},
	[SERVICE_MEMORY_LIMIT] = {"memory_limit", HISTORY_MAX, HISTORY_MAX},
	[SERVICE_RECEIVED] = {"received", HISTORY_MEAN, HISTORY_SUM},
	[SERVICE_SENT] = {"sent", HISTORY_MEAN, HISTORY_SUM},
	[SERVICE_READ] = {"read", HISTORY_MEAN, HISTORY_SUM},
	[SERVICE_WRITTEN] = {"written", HISTORY_MEAN, HISTORY_SUM},
	[SERVICE_RESTARTS] = {"restarts", HISTORY_SUM, HISTORY_SUM},
	[SERVICE_MEMORY_SUM] = {NULL, HISTORY_SUM, HISTORY_SUM},
	[SERVICE_STACK_LENGTH] = {NULL, HISTORY_MAX, HISTORY_MAX},
};

/* All of these are sums. */
static const struct history_figure route_figures[ROUTE_N_FIGURES] = {
	[ROUTE_REQUESTS] = {"requests"},
	[ROUTE_ERRORS] = {"errors"},
};

static const struct history_figure host_figures[HOST_N_FIGURES] = {
	[HOST_CPU] = {"cpu", HISTORY_MEAN, HISTORY_MAX},
	[HOST_LOAD] = {"load", HISTORY_MEAN, HISTORY_MAX},
	[HOST_MEMORY] = {"memory", HISTORY_MAX, HISTORY_MAX},
	[HOST_MEMORY_LIMIT] = {"memory_limit", HISTORY_MAX, HISTORY_MAX},
	[HOST_DISK_FREE] = {"disk_free", HISTORY_MIN, HISTORY_MIN},
};

const struct history_kind history_kinds[HISTORY_N_KINDS] = {
	[PB__HISTORY_KIND__HISTORY_SERVICE] = {"service", service_figures, SERVICE_N_FIGURES},
	[PB__HISTORY_KIND__HISTORY_ROUTE] = {"route", route_figures, ROUTE_N_FIGURES},
	[PB__HISTORY_KIND__HISTORY_NODE] = {"node", host_figures, HOST_N_FIGURES},
};

static void subject_free(void *arg)
{
	struct history_subject *s = arg;

	free(s->has_step);
	free(s->values);
	free(s);
}

void history_table_fini(struct history_table *t)
{
	sw_strmap_fini(&t->subjects, subject_free);
}

struct history_subject *history_table_subject(struct history_table *t, const char *name)
{
	struct history_subject *s = sw_strmap_get(&t->subjects, name);
	size_t n = t->subjects.n_entries;

	SW_ASSERT(t->n_steps > 0 && t->n_steps <= HISTORY_STEPS_MAX);
	if (s != NULL || strlen(name) > HISTORY_NAME_MAX)
		return s;
	if (n == HISTORY_SUBJECTS_MAX || (n + 1) * t->n_steps > HISTORY_CELLS_MAX) {
		const char *last = t->subjects.entries[n - 1].key;

		t->is_cut = true;
		if (strcmp(name, last) > 0)
			return NULL;
		subject_free(sw_strmap_remove(&t->subjects, last));
	}
	s = sw_new(struct history_subject);
	s->has_step = sw_new_n(bool, t->n_steps);
	s->values = sw_new_n(uint64_t, t->n_steps * history_kinds[t->kind].n_figures);
	sw_strmap_set(&t->subjects, name, s);
	return s;
}

static uint64_t lesser(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* A mean is kept as a weighted sum, until history_table_to_rows divides it. */
static uint64_t combine(enum history_rule rule, uint64_t old, uint64_t value, uint32_t weight)
{
	switch (rule) {
	case HISTORY_SUM:
		return lesser(old + value, HISTORY_VALUE_MAX);
	case HISTORY_MEAN:
		return old + lesser(value * lesser(weight, INT16_MAX), UINT64_MAX - old);
	case HISTORY_MAX:
		return old > value ? old : value;
	default:
		return lesser(old, value);
	}
}

/* A `weight` of 0 means that the values are another node's, and not another time's. */
static void add_values(const struct history_table *t, struct history_subject *s, uint32_t step,
		       const uint64_t *values, uint32_t weight)
{
	const struct history_kind *kind = &history_kinds[t->kind];
	uint64_t *cell = s->values + step * kind->n_figures;

	SW_ASSERT(step < t->n_steps);
	for (size_t i = 0; i < kind->n_figures; i++) {
		const struct history_figure *f = &kind->figures[i];
		enum history_rule rule = weight > 0 ? f->over_time : f->over_nodes;

		if (rule == HISTORY_MIN && !s->has_step[step])
			cell[i] = UINT64_MAX;
		cell[i] = combine(rule, cell[i], lesser(values[i], HISTORY_VALUE_MAX), weight);
	}
	s->has_step[step] = true;
}

void history_table_add_sample(struct history_table *t, const Pb__HistoryRow *row, uint32_t step,
			      uint32_t weight)
{
	struct history_subject *s;

	SW_ASSERT(weight > 0);
	/* A later release may add figures at the end. */
	if (row->kind == t->kind && row->n_values >= history_kinds[t->kind].n_figures &&
	    (s = history_table_subject(t, row->name)) != NULL)
		add_values(t, s, step, row->values, weight);
}

static void append_step(Pb__HistoryRow *row, uint32_t step, const uint64_t *cell, uint32_t weight)
{
	const struct history_kind *kind = &history_kinds[row->kind];

	SW_ASSERT(weight > 0);
	row->steps[row->n_steps++] = step;
	for (size_t i = 0; i < kind->n_figures; i++) {
		uint64_t divisor = kind->figures[i].over_time == HISTORY_MEAN ? weight : 1;

		row->values[row->n_values++] =
			cell[i] / divisor + (cell[i] % divisor >= (divisor + 1) / 2);
	}
}

void history_table_to_rows(const struct history_table *t, const uint32_t *weights,
			   Pb__HistoryRow ***rows, size_t *n_rows)
{
	size_t n_figures = history_kinds[t->kind].n_figures;

	for (size_t i = 0; i < t->subjects.n_entries; i++) {
		const struct history_subject *s = t->subjects.entries[i].value;
		Pb__HistoryRow *row = msg_new(&pb__history_row__descriptor);

		row->kind = t->kind;
		msg_set_str(&row->name, t->subjects.entries[i].key);
		row->steps = sw_new_n(uint32_t, t->n_steps);
		row->values = sw_new_n(uint64_t, t->n_steps * n_figures);
		for (uint32_t step = 0; step < t->n_steps; step++)
			if (s->has_step[step])
				append_step(row, step, s->values + step * n_figures, weights[step]);
		msg_add(rows, n_rows, row);
	}
}

bool history_table_accepts(const struct history_table *t, const Pb__HistoryRow *row)
{
	for (size_t i = 0; i < row->n_steps; i++)
		if (row->steps[i] >= t->n_steps || (i > 0 && row->steps[i] <= row->steps[i - 1]))
			return false;
	return row->kind == t->kind &&
	       row->n_values == row->n_steps * history_kinds[t->kind].n_figures;
}

void history_table_add_node(struct history_table *t, const char *name, const Pb__HistoryRow *row)
{
	struct history_subject *s = history_table_subject(t, name);

	for (size_t i = 0; s != NULL && i < row->n_steps; i++)
		add_values(t, s, row->steps[i], row->values + i * history_kinds[t->kind].n_figures,
			   0);
}

Pb__HistoryRow *history_row_new(Pb__HistoryKind kind, const char *name)
{
	Pb__HistoryRow *row = msg_new(&pb__history_row__descriptor);

	row->kind = kind;
	msg_set_str(&row->name, name);
	row->n_values = history_kinds[kind].n_figures;
	row->values = sw_new_n(uint64_t, row->n_values);
	return row;
}

Pb__KeptMark *history_mark_new(Pb__HistoryKind subject_kind, const char *subject, const char *kind,
			       uint64_t key, int64_t time_ms, const char *text)
{
	Pb__KeptMark *m = msg_new(&pb__kept_mark__descriptor);

	m->subject_kind = subject_kind;
	msg_set_str(&m->subject, subject);
	m->key = key;
	m->count = 1;
	m->mark = msg_new(&pb__history_mark__descriptor);
	msg_set_str(&m->mark->kind, kind);
	m->mark->time_ms = time_ms;
	m->mark->text = sw_shorten(text, HISTORY_TEXT_MAX);
	return m;
}

bool history_selects(char *const *names, size_t n_names, const char *name)
{
	for (size_t i = 0; i < n_names; i++)
		if (sw_streq(names[i], name))
			return true;
	return n_names == 0;
}
