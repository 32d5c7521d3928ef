/**
 * Server methods that record their requests and return canned answers. The test supplies one line
 * per answer. After the method's name comes a message in text form, or an error code and its text:
 *
 *     answer NodeUpdate id: 7                      the reply; for a stream, one message per line
 *     refuse NodeUpdate SW_ECONFLICT too late      the next NodeUpdate call fails
 *
 * A unary method replies with its first answer, or with an empty message if it has none.
 */
#pragma once

#include "proto/rpc/rpc.h"

enum { CANNED_TEXT_MAX = 1 << 20 };

struct canned {
	char lines[CANNED_TEXT_MAX];    /* the test's "answer" and "refuse" lines */
	char requests[CANNED_TEXT_MAX]; /* one line per request, such as "NodeUpdate ref: …" */
};

/** One method's state, which is passed to canned_handle as `arg`. */
struct canned_method {
	struct canned *canned;
	const struct rpc_method *method;
	/**
	 * For client streams: returns true to answer right after this message, without waiting for
	 * the client to half-close. May be NULL.
	 */
	bool (*answers_early)(struct rpc_stream *s, const ProtobufCMessage *m);
};
void canned_handle(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);

/* ---- helpers for custom handlers ---- */

/** Appends a line for this request to c->requests. */
void canned_record(struct canned *c, const char *method, const ProtobufCMessage *m);
/**
 * Finds the next line "WORD NAME …" at or after *cursor, and moves the cursor past it. Initialize
 * the cursor to canned.lines. Returns the rest of that line, which the caller frees, or NULL if
 * there are no more.
 */
char *canned_next(const char **cursor, const char *word, const char *name);
/** If there is a "refuse" line for the method, consumes it, fills `ret` and returns true. */
bool canned_take_refusal(struct canned *c, const char *method, struct sw_error *ret);
