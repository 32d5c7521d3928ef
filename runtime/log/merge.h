/**
 * Reads the logs of several tasks as one, in order of time. The lines of one task keep their order
 * even if the clock has jumped. Only one thread at a time may use a merge.
 */
#pragma once

#include "base/ordered_map.h"
#include "runtime/log/reader.h"

struct merged_log {
	uint64_t task_id;
	char *task_name;
	bool is_complete; /* set by the caller: the log ends when its reader next reaches the end */
	bool has_ended;
	uint64_t last_seen; /* for the caller's use */
	/* private */
	char *path, *moved_dir;
	int64_t last_ns;
	struct log_reader *reader; /* NULL until its lines are due, and after the end */
	struct log_record head;    /* its next record, while it is in `heads` */
	bool is_initial, is_counted, is_idle;
};

/** Set `options` and `tail_is_overall` in a zeroed struct. The other fields are read-only. */
struct log_merge {
	struct log_options options;
	bool tail_is_overall;     /* options.tail applies to all logs together, not to each */
	struct ordered_map logs;  /* task ID -> struct merged_log */
	bool has_started;         /* log_merge_next has been called */
	bool is_counted;          /* the next two fields are final */
	int64_t n_lines;          /* with an overall tail: how many past records are returned */
	int64_t dropped_ns;       /* records up to this time have been deleted, or 0 */
	uint64_t dropped_task_id; /* whose log that time is from */
	unsigned n_unreadable;    /* logs that have ended with an error */
	/* private */
	struct ordered_map due;   /* logs whose next record must be read, the newest log first */
	struct ordered_map heads; /* (time of the next record, task ID) -> struct merged_log */
	int64_t earliest_ns;      /* of the records that have been counted */
	int64_t n_surplus;        /* records to skip, because they come before the overall tail */
	size_t n_readers;
};

/**
 * Adds a task's log, and copies the strings. `path` and `moved_dir` are as for log_reader_open. A
 * log that is added after the merge has started is read without a tail. `last_ns` is when a log that
 * no longer grows was last written, and INT64_MAX for any other. Does no I/O.
 */
struct merged_log *log_merge_add(struct log_merge *m, uint64_t task_id, const char *task_name,
				 const char *path, const char *moved_dir, int64_t last_ns);
/** Frees a log that has ended. */
void log_merge_forget(struct log_merge *m, struct merged_log *log);
/** Makes the merge look for new records in the logs that it has read to their end. */
void log_merge_wake(struct log_merge *m);
/**
 * Returns an enum log_result, after a limited amount of reading. The results are valid until the
 * next call.
 */
int log_merge_next(struct log_merge *m, struct log_record *ret, const struct merged_log **ret_log);
void log_merge_fini(struct log_merge *m);
