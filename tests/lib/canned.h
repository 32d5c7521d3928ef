/**
 * Fake RPC methods that record their requests and return canned answers. The test supplies lines of
 * two kinds. An "answer" line gives a method's reply in text form, and a "refuse" line gives an
 * error code and a message:
 *
 *     answer NodeUpdate id: 7                      one reply; a stream has one line per reply
 *     refuse NodeUpdate SW_ECONFLICT too late      the next NodeUpdate call fails
 *
 * A unary method replies with its first answer, or with an empty message if it has none.
 */
#pragma once

#include "proto/rpc/rpc.h"

enum { CANNED_TEXT_MAX = 1 << 20 };

/** The answers and the recorded requests, shared by all of a server's canned methods. */
struct canned_state {
	char response_lines[CANNED_TEXT_MAX]; /* the test's "answer" and "refuse" lines */
	char requests[CANNED_TEXT_MAX]; /* one line per request, such as "NodeUpdate ref: …" */
};

/** The state of one canned method. */
struct canned_method {
	struct canned_state *state;
	const struct rpc_method *method;
	/**
	 * For client streams: returns true to answer right after this message, without waiting for
	 * the client to half-close. May be NULL.
	 */
	bool (*should_answer_early)(struct rpc_stream *s, const ProtobufCMessage *m);
};

/** The RPC handler for every canned method. `arg` points to its struct canned_method. */
void canned_handle_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* ---- helpers for custom handlers ---- */

/** Appends a line for this request to c->requests. */
void canned_record(struct canned_state *c, const char *method, const ProtobufCMessage *m);
/**
 * Searches from *cursor for the next line of the form "KEYWORD NAME …", and moves the cursor past
 * that line. Returns the rest of the line, which the caller frees, or NULL if there is no such
 * line. Before the first call, point the cursor at canned_state.response_lines.
 */
char *canned_next_line(const char **cursor, const char *keyword, const char *name);
/** If there is a "refuse" line for the method, consumes it, fills `ret_err` and returns true. */
bool canned_take_refusal(struct canned_state *c, const char *method, struct sw_error *ret_err);
