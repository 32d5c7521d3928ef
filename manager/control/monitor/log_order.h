/**
 * Puts the log lines of several nodes in order of time, and cuts them to the last `tail`. A line is
 * released once every node has either queued a line or sent all its past ones. Nodes announce how
 * many lines they will send, so the tail needs no buffer. Does no I/O.
 */
#pragma once

#include "base/ordered_map.h"
#include "proto/control.pb-c.h"

/** One node's lines. The caller sets `node_id`; the other fields are read-only. */
struct log_input {
	uint64_t node_id;
	bool is_counted;
	bool is_caught_up; /* no line waits for this node any more */
	bool is_awaited;   /* the next line can't be released until this node sends something */
	int64_t n_past_lines;
	struct ordered_map lines;
	size_t n_bytes;
	uint64_t n_pushed;
	struct ordered_map_key head_key;
};

/** Set `tail`, or -1, in a zeroed struct. */
struct log_order {
	int64_t tail;
	struct ordered_map heads; /* (time of its first line, node ID) -> struct log_input */
	size_t n_awaited;
	bool has_started;
	int64_t n_past_lines; /* of all inputs; final once `has_started` is set */
	int64_t n_skipped;
};

/** Makes later lines wait for this input. Inputs that are never awaited need no such call. */
void log_order_await(struct log_order *o, struct log_input *in);
/** Notes how many past lines an input will send. Only the first call counts. */
void log_order_count(struct log_order *o, struct log_input *in, uint64_t n_lines);
/** Queues a copy. */
void log_order_push(struct log_order *o, struct log_input *in, const Pb__LogLine *line);
/** Call this when the input has sent its past lines, or never will. */
void log_order_stop_awaiting(struct log_order *o, struct log_input *in);
/** Whether the input's stream should be paused. Its queue is bounded only if that is done. */
bool log_input_is_full(const struct log_input *in);
/**
 * Takes a line from an input's queue, and returns that input, or NULL if no line is ready. The caller
 * frees *ret, which is NULL if the line comes before the tail.
 */
struct log_input *log_order_pop(struct log_order *o, Pb__LogLine **ret);
void log_input_fini(struct log_input *in);
void log_order_fini(struct log_order *o);
