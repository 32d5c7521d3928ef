/*
 * A log is in one of four states: due (its next record must be read before any record can be
 * returned), in `heads`, idle (read to its end, but it may grow), or ended.
 *
 * A service may have thousands of logs of removed tasks. These are closed again once the time of
 * their first record is known, and reopened when that record is next.
 */
#include "runtime/log/merge.h"

#include "base/assert.h"
#include "base/mem.h"

enum {
	READERS_BEFORE_CLOSING = 32,
	/* A file's time of modification comes from a coarser clock than its records' times. */
	MTIME_SLACK_NS = 2000000000,
};

static struct ordered_map_key due_key(const struct merged_log *log)
{
	return ordered_map_pair_key((uint64_t)(INT64_MAX - log->last_ns), log->task_id);
}

static void close_reader(struct log_merge *m, struct merged_log *log)
{
	m->n_readers -= log->reader != NULL;
	log_reader_close(take_ptr(&log->reader));
}

struct merged_log *log_merge_add(struct log_merge *m, uint64_t task_id, const char *task_name,
				 const char *path, const char *moved_dir, int64_t last_ns)
{
	struct merged_log *log = sw_new(struct merged_log);

	log->task_id = task_id;
	log->task_name = sw_strdup(task_name);
	log->path = sw_strdup(path);
	log->moved_dir = sw_strdup(moved_dir);
	log->last_ns = last_ns > 0 ? last_ns : 0;
	log->is_initial = !m->has_started;
	log->is_complete = last_ns != INT64_MAX || !m->options.follow;
	SW_ASSERT(ordered_map_set(&m->logs, ordered_map_id_key(task_id), log) == NULL);
	ordered_map_set(&m->due, due_key(log), log);
	return log;
}

static void log_free(struct log_merge *m, struct merged_log *log)
{
	close_reader(m, log);
	free(log->task_name);
	free(log->path);
	free(log->moved_dir);
	free(log);
}

void log_merge_forget(struct log_merge *m, struct merged_log *log)
{
	SW_ASSERT(log->has_ended);
	ordered_map_remove(&m->logs, ordered_map_id_key(log->task_id));
	log_free(m, log);
}

void log_merge_wake(struct log_merge *m)
{
	struct ordered_map_iter it = ordered_map_begin(&m->logs);

	for (struct merged_log *log; (log = ordered_map_next(&it)) != NULL;) {
		if (log->is_idle)
			ordered_map_set(&m->due, due_key(log), log);
		log->is_idle = false;
	}
}

/* Whether all of the log is older than the records that are asked for. */
static bool is_too_old(const struct log_merge *m, const struct merged_log *log)
{
	bool tail_is_full = m->tail_is_overall && m->options.tail >= 0 && !log->is_counted &&
			    m->n_lines >= m->options.tail;

	return log->last_ns < m->options.since_ns - MTIME_SLACK_NS ||
	       (tail_is_full && log->last_ns < m->earliest_ns - MTIME_SLACK_NS);
}

static void count_log(struct log_merge *m, struct merged_log *log, bool has_record)
{
	int64_t dropped_ns = log_reader_dropped_ns(log->reader);

	log->is_counted = true;
	if (m->is_counted)
		return;
	m->n_lines += log_reader_tail_length(log->reader);
	if (dropped_ns > m->dropped_ns) {
		m->dropped_ns = dropped_ns;
		m->dropped_task_id = log->task_id;
	}
	if (has_record && log->head.time_ns < m->earliest_ns)
		m->earliest_ns = log->head.time_ns;
	if (log->last_ns != INT64_MAX && m->n_readers > READERS_BEFORE_CLOSING)
		close_reader(m, log);
}

static int read_head(struct log_merge *m, struct merged_log *log)
{
	struct sw_error ignored;
	int result;

	if (log->reader == NULL) {
		struct log_options options = m->options;

		if (is_too_old(m, log))
			return LOG_END;
		if (!log->is_initial)
			options.tail = -1;
		log->reader = log_reader_open(log->path, log->moved_dir, &options);
		m->n_readers++;
	}
	result = log_reader_next(log->reader, &log->head, &ignored);
	if (result != LOG_AGAIN && !log->is_counted)
		count_log(m, log, result == LOG_RECORD);
	return result;
}

static void advance(struct log_merge *m, struct merged_log *log)
{
	int result = read_head(m, log);

	if (result == LOG_AGAIN)
		return;
	ordered_map_remove(&m->due, due_key(log));
	if (result == LOG_RECORD) {
		ordered_map_set(&m->heads,
				ordered_map_pair_key((uint64_t)log->head.time_ns, log->task_id),
				log);
	} else if (result == LOG_END && !log->is_complete) {
		log->is_idle = true;
	} else {
		m->n_unreadable += result < 0;
		log->has_ended = true;
		close_reader(m, log);
	}
}

static void finish_counting(struct log_merge *m)
{
	m->is_counted = true;
	if (!m->tail_is_overall || m->options.tail < 0 || m->n_lines <= m->options.tail)
		return;
	m->n_surplus = m->n_lines - m->options.tail;
	m->n_lines = m->options.tail;
}

int log_merge_next(struct log_merge *m, struct log_record *ret, const struct merged_log **ret_log)
{
	struct ordered_map_iter it = ordered_map_begin(&m->due);
	struct merged_log *log = ordered_map_next(&it);

	if (!m->has_started)
		m->earliest_ns = INT64_MAX;
	m->has_started = true;
	if (log != NULL)
		advance(m, log);
	if (ordered_map_count(&m->due) > 0)
		return LOG_AGAIN;
	if (!m->is_counted)
		finish_counting(m);
	it = ordered_map_begin(&m->heads);
	log = ordered_map_next(&it);
	if (log == NULL) {
		m->n_surplus = 0; /* rotation may have deleted records that were counted */
		return LOG_END;
	}
	ordered_map_remove(&m->heads, it.key);
	ordered_map_set(&m->due, due_key(log), log);
	if (log->reader == NULL)
		return LOG_AGAIN;
	if (m->n_surplus > 0) {
		m->n_surplus--;
		return LOG_AGAIN;
	}
	*ret = log->head;
	*ret_log = log;
	return LOG_RECORD;
}

void log_merge_fini(struct log_merge *m)
{
	struct ordered_map_iter it = ordered_map_begin(&m->logs);

	for (struct merged_log *log; (log = ordered_map_next(&it)) != NULL;)
		log_free(m, log);
	ordered_map_fini(&m->logs);
	ordered_map_fini(&m->due);
	ordered_map_fini(&m->heads);
}
