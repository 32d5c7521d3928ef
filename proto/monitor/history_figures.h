/**
 * The figures that history keeps for each kind of subject (history.proto), and a table in which
 * nodes and managers add them up. This module does no I/O.
 */
#pragma once

#include "base/metrics.h"
#include "base/strmap.h"
#include "proto/history.pb-c.h"

enum {
	HISTORY_INTERVAL_MS = 60 * 1000,
	HISTORY_INTERVAL_MIN_MS = 1000, /* for tests */
	HISTORY_COARSE_MS = 30 * 60 * 1000,
	HISTORY_FINE_SAMPLES = 2 * 24 * 60 + 30,  /* two days, and some slack */
	HISTORY_COARSE_SAMPLES = 30 * 24 * 2 + 2, /* 30 days */
	/* These limits keep a reply within one message. */
	HISTORY_STEPS_MAX = 1440,
	HISTORY_SUBJECTS_MAX = 500, /* of one kind */
	HISTORY_CELLS_MAX = 40000,  /* subjects times steps */
	HISTORY_MARKS_MAX = 1000,
	HISTORY_NAME_MAX = 512,
	HISTORY_TEXT_MAX = 200,
};
#define HISTORY_VALUE_MAX ((UINT64_C(1) << 49) - 1) /* seven bytes on the wire */

/* Stored samples have their figures in these orders, which must not change. */
enum {
	SERVICE_CPU,
	SERVICE_MEMORY,
	SERVICE_TASK_MEMORY,
	SERVICE_MEMORY_LIMIT,
	SERVICE_RECEIVED,
	SERVICE_SENT,
	SERVICE_READ,
	SERVICE_WRITTEN,
	SERVICE_RESTARTS,
	SERVICE_MEMORY_SUM,   /* of all samples; unlike peaks, these can be added up across nodes */
	SERVICE_STACK_LENGTH, /* how much of the service's name is its stack's name */
	SERVICE_N_FIGURES,
};
enum {
	ROUTE_REQUESTS,
	ROUTE_ERRORS,
	ROUTE_DURATION_US, /* the sum for all requests in the buckets */
	ROUTE_BUCKETS,     /* the counts of a struct sw_histogram begin here */
	ROUTE_N_FIGURES = ROUTE_BUCKETS + SW_HISTOGRAM_BUCKETS,
};
enum { HOST_CPU, HOST_LOAD, HOST_MEMORY, HOST_MEMORY_LIMIT, HOST_DISK_FREE, HOST_N_FIGURES };
enum { HISTORY_N_KINDS = PB__HISTORY_KIND__HISTORY_NODE + 1 };

enum history_rule { HISTORY_SUM, HISTORY_MEAN, HISTORY_MAX, HISTORY_MIN };

struct history_figure {
	const char *metric; /* NULL if it only serves to compute others */
	enum history_rule over_time, over_nodes;
};

struct history_kind {
	const char *name;
	const struct history_figure *figures;
	size_t n_figures;
};
extern const struct history_kind history_kinds[HISTORY_N_KINDS];

struct history_subject {
	bool *has_step;
	uint64_t *values; /* for each step, the kind's figures */
};

/** Set the first two members, and zero the others. */
struct history_table {
	Pb__HistoryKind kind;
	uint32_t n_steps;
	struct sw_strmap subjects; /* owns a struct history_subject for each name */
	bool is_cut;               /* some subjects did not fit */
};

void history_table_fini(struct history_table *t);
/**
 * Finds or adds a subject, or returns NULL. A full table keeps the names that sort first, so all
 * nodes keep the same ones.
 */
struct history_subject *history_table_subject(struct history_table *t, const char *name);
/** Adds a row of a stored sample, which stands for `weight` intervals, to a step. */
void history_table_add_sample(struct history_table *t, const Pb__HistoryRow *row, uint32_t step,
			      uint32_t weight);
/**
 * Appends a row for each subject. Call it once, after history_table_add_sample. `weights` has the
 * number of intervals that were recorded in each step; a subject counts as 0 in those that lack it.
 */
void history_table_to_rows(const struct history_table *t, const uint32_t *weights,
			   Pb__HistoryRow ***rows, size_t *n_rows);
/** Whether an untrusted row has this table's kind, and steps and values that fit it. */
bool history_table_accepts(const struct history_table *t, const Pb__HistoryRow *row);
/** Adds one node's row, which the table must accept, to the subject `name`. */
void history_table_add_node(struct history_table *t, const char *name, const Pb__HistoryRow *row);

/** Returns a row with one step of zeros. The caller frees it. */
Pb__HistoryRow *history_row_new(Pb__HistoryKind kind, const char *name);
/** Returns a mark whose text is cut to HISTORY_TEXT_MAX. The caller frees it. */
Pb__KeptMark *history_mark_new(Pb__HistoryKind subject_kind, const char *subject, const char *kind,
			       uint64_t key, int64_t time_ms, const char *text);
/** Whether `name` is among `names`, or `names` is empty. */
bool history_selects(char *const *names, size_t n_names, const char *name);
