/**
 * Connects a program's stdin, stdout and stderr to the stream of an RPC call.
 *
 * Embed a `struct stdio` in the state of your RPC call. At most one chunk of data is buffered. If
 * the stream is full, we stop reading the program's output. If the program stops reading its input,
 * we pause the stream. The call is not freed until every pipe has been closed.
 */
#pragma once

#include "agent/call/call.h"
#include "base/relay.h"

enum stdio_channel { STDIO_IN, STDIO_OUT, STDIO_ERR, STDIO_N_CHANNELS };

struct stdio;

struct stdio_ops {
	/**
	 * Receives the program's output. If this callback returns false, the same bytes are
	 * offered again after stdio_resume.
	 */
	bool (*on_data)(struct stdio *io, enum stdio_channel channel, const void *p, size_t n);
	/**
	 * Called when standard output or standard error ends. To find out whether both have ended,
	 * call stdio_output_has_ended.
	 */
	void (*on_eof)(struct stdio *io);
};

/** Our end of one channel: a pipe or a terminal. */
struct stdio_file {
	struct relay relay;
	struct stdio *owner;
	bool is_open;
};

/** A zeroed struct has no open files. */
struct stdio {
	struct call *call;
	const struct stdio_ops *ops;
	struct stdio_file files[STDIO_N_CHANNELS];
};

/** The two ends of each channel's pipe. A descriptor is -1 if its pipe does not exist. */
struct stdio_pipes {
	int child[STDIO_N_CHANNELS], parent[STDIO_N_CHANNELS];
};

/**
 * Creates a pipe for each channel whose entry in `needs_pipe` is true. Always call
 * stdio_adopt_pipes afterward, even if this function fails.
 */
int stdio_make_pipes(struct stdio_pipes *p, const bool needs_pipe[STDIO_N_CHANNELS],
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * Closes the `child` ends of the pipes in this process. If the program was started, begins relaying
 * through the `parent` ends; otherwise closes those too.
 */
void stdio_adopt_pipes(struct stdio *io, struct stdio_pipes *p, bool program_started);
/** Starts relaying a descriptor. A terminal uses STDIO_OUT for both input and output. */
void stdio_open(struct stdio *io, enum stdio_channel channel, int owned_fd);
/**
 * Writes to the program. Pauses the caller's stream if the program can't accept all the data now.
 */
void stdio_write(struct stdio *io, enum stdio_channel channel, const void *p, size_t n);
/** Closes the program's input once the pending data has been written. */
void stdio_end_input(struct stdio *io);
/** Resumes reading the program's output. Call it when the stream has room again. */
void stdio_resume(struct stdio *io);
/** Whether all of the program's output has been sent, and no more will come. */
bool stdio_output_has_ended(const struct stdio *io);
/**
 * Closes every file. Any further output from the program is lost. It is safe to call this more than
 * once.
 */
void stdio_close(struct stdio *io);
