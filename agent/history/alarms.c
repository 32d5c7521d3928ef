#include "agent/history/alarms.h"

#include "agent/call/call.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"

#include <inttypes.h>

#define NEAR_LIMIT      "is near its memory limit"
#define MANY_ZOMBIES    "has many zombie processes"
#define MANY_ERRORS     "answers many requests with errors"
#define USING_UP_INODES "will run out of inodes within a day"
#define FILLING         "will run out of disk space within a day"

/*
 * The detail is written when the alarm begins and then stays, because each change of a trouble is
 * a write to Raft.
 */
struct alarm {
	struct memory_trend memory;
	struct error_trend errors;
	bool had_zombies;          /* at the previous sample */
	const Pb__HistoryRow *row; /* in the current sample, or NULL */
	char *detail;              /* NULL while it is off */
};

static void watch(struct sw_strmap *alarms, const Pb__HistoryRow *row, bool is_suspect)
{
	struct alarm *a = sw_strmap_get(alarms, row->name);

	if (a == NULL && is_suspect && alarms->n_entries < HISTORY_SUBJECTS_MAX)
		sw_strmap_set(alarms, row->name, a = sw_new(struct alarm));
	if (a != NULL)
		a->row = row;
}

/* Returns whether the service needs further watching. */
static bool update_service(struct alarm *a, const char *name, unsigned percent)
{
	if (!memory_trend_add(&a->memory, percent))
		free(take_ptr(&a->detail));
	else if (a->detail == NULL && a->row != NULL)
		a->detail = sw_asprintf("a task has used over %d%% of its %" PRIu64
					" MiB for %d minutes. It is killed if it needs more",
					TREND_MEMORY_PERCENT,
					a->row->values[SERVICE_MEMORY_LIMIT] >> 20,
					TREND_MEMORY_SAMPLES);
	sw_trouble_set_for(SW_TROUBLE_SERVICE, name, NEAR_LIMIT, a->detail);
	a->row = NULL;
	return a->memory.is_on || a->memory.n_against > 0;
}

/* A busy program may be a moment late in collecting its children, so one sample is not enough. */
static bool update_zombies(struct alarm *a, const char *name, unsigned n_zombies)
{
	bool has_many = n_zombies >= USAGE_MANY_ZOMBIES;

	if (!has_many)
		free(take_ptr(&a->detail));
	else if (a->had_zombies && a->detail == NULL)
		a->detail = sw_asprintf(
			"a task had %u when this began. They are ended processes, often a health "
			"check's, which its main program never collects. Give the service \"init: "
			"true\", and deploy it again",
			n_zombies);
	sw_trouble_set_for(SW_TROUBLE_SERVICE, name, MANY_ZOMBIES, a->detail);
	a->had_zombies = has_many;
	a->row = NULL;
	return has_many;
}

static bool update_route(struct alarm *a, const char *name)
{
	if (!error_trend_add(&a->errors, a->row != NULL ? a->row->values[ROUTE_REQUESTS] : 0,
			     a->row != NULL ? a->row->values[ROUTE_ERRORS] : 0))
		free(take_ptr(&a->detail));
	else if (a->detail == NULL)
		a->detail = sw_asprintf(
			"%" PRIu64 " of %" PRIu64
			" requests got a status of 500 or more in the %d minutes before this began",
			a->errors.n_errors, a->errors.n_requests, TREND_ERROR_SAMPLES);
	sw_trouble_set_for(SW_TROUBLE_ROUTE, name, MANY_ERRORS, a->detail);
	a->row = NULL;
	return a->errors.n_requests > 0;
}

static void update_disk(struct disk_trend *t, uint64_t free_bytes)
{
	sw_autofree char *detail = NULL;
	bool was_on = t->is_on;

	if (disk_trend_add(t, free_bytes) == was_on)
		return;
	if (t->is_on)
		detail = sw_asprintf(
			"its disk is losing %.2f GB an hour, and had %.2f GB free when "
			"this began. \"swarmctl node df\" shows what fills it, and how to "
			"get the space back",
			(double)t->bytes_per_hour / 1e9, (double)free_bytes / 1e9);
	sw_trouble_set(FILLING, detail);
}

void alarms_update_inodes(struct alarms *a, const struct sw_disk_space *space)
{
	bool is_on = disk_trend_add(&a->inodes, sw_disk_inodes_as_bytes(space));

	sw_trouble_set(USING_UP_INODES, is_on ? "something keeps adding small files. \"du "
						"--inodes\" on that host shows where"
					      : NULL);
}

void alarms_update(struct alarms *a, const Pb__HistorySample *sample, const struct ledger *ledger)
{
	for (size_t i = 0; i < sample->n_rows; i++) {
		const Pb__HistoryRow *row = sample->rows[i];

		if (row->kind == PB__HISTORY_KIND__HISTORY_SERVICE) {
			watch(&a->services, row,
			      ledger_memory_percent(ledger, row->name) >= TREND_MEMORY_PERCENT);
			watch(&a->zombies, row,
			      ledger_zombies(ledger, row->name) >= USAGE_MANY_ZOMBIES);
		} else if (row->kind == PB__HISTORY_KIND__HISTORY_ROUTE) {
			watch(&a->routes, row, true);
		} else {
			update_disk(&a->disk, row->values[HOST_DISK_FREE]);
		}
	}
	for (size_t i = a->zombies.n_entries; i-- > 0;) {
		const struct sw_strmap_entry *e = &a->zombies.entries[i];

		if (!update_zombies(e->value, e->key, ledger_zombies(ledger, e->key)))
			free(sw_strmap_remove(&a->zombies, e->key));
	}
	for (size_t i = a->services.n_entries; i-- > 0;) {
		const struct sw_strmap_entry *e = &a->services.entries[i];

		if (!update_service(e->value, e->key, ledger_memory_percent(ledger, e->key)))
			free(sw_strmap_remove(&a->services, e->key));
	}
	for (size_t i = a->routes.n_entries; i-- > 0;) {
		const struct sw_strmap_entry *e = &a->routes.entries[i];

		if (!update_route(e->value, e->key))
			free(sw_strmap_remove(&a->routes, e->key));
	}
}

static void end_all(struct sw_strmap *alarms, enum sw_trouble_scope scope, const char *phrase)
{
	for (size_t i = 0; i < alarms->n_entries; i++) {
		sw_trouble_set_for(scope, alarms->entries[i].key, phrase, NULL);
		free(((struct alarm *)alarms->entries[i].value)->detail);
	}
	sw_strmap_fini(alarms, free);
}

void alarms_fini(struct alarms *a)
{
	end_all(&a->services, SW_TROUBLE_SERVICE, NEAR_LIMIT);
	end_all(&a->zombies, SW_TROUBLE_SERVICE, MANY_ZOMBIES);
	end_all(&a->routes, SW_TROUBLE_ROUTE, MANY_ERRORS);
	sw_trouble_set(FILLING, NULL);
	sw_trouble_set(USING_UP_INODES, NULL);
	*a = (struct alarms){0};
}
