/**
 * Uses transcripts (test scripts; see transcript.h) to drive parts of the agent. script.c provides
 * fake versions of the RPC library and the clock. The transcript acts as the other end of every
 * RPC, and only the "wait" command advances the clock. After each command, the event loop runs
 * until it is idle and all background jobs have ended.
 *
 * Each command is followed in the transcript by its results. Messages that the agent sends are
 * marked with ">". Results from threads other than the main one are listed first, marked with "*".
 * The commands that all tests share are listed at the end of script.c.
 */
#pragma once

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/rpc/rpc.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/transcript.h"

extern uv_loop_t script_loop;

/** An RPC method of the agent. */
struct script_method {
	const char *name;
	const ProtobufCMessageDescriptor *request_type;
	void (*handle)(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
};

/** A test's transcripts, and the methods and extra commands that they can use. */
struct script {
	const char *directory;                     /* relative to tests/data */
	const struct script_method *methods;       /* terminated by an empty entry */
	const struct transcript_command *commands; /* terminated by an empty entry */
	void *arg;                                 /* passed to the methods' handlers */
};

/** Creates the event loop, and changes to a new temporary directory. */
void script_init(void);
/**
 * Replays the transcripts, removes the temporary directory, and returns the program's exit status.
 */
int script_replay(const struct script *s);
/** Adds a line to the results. Any thread may call this. */
void script_print(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/**
 * Returns SW_EIO, and fills `err`, if the command "fail OPERATION" came earlier on the current line
 * of the transcript. Returns 0 otherwise.
 */
int script_injected_error(const char *operation, struct sw_error *err);
/** Runs the loop until it is idle. */
void script_run_until_idle(void);
