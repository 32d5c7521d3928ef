/**
 * A sandbox for transcripts that use real files and processes. A transcript is a test script (see
 * lib/transcript.h). The sandbox consists of private mount, PID and cgroup namespaces. Each
 * transcript starts in an empty working directory on a tmpfs.
 *
 * A line that starts with "$ " is a shell command. It can call functions from the helpers.sh file
 * next to the transcript. In commands and results, {NAME} stands for the SHA-256 hash of the file
 * blobs/NAME, and {?} for any other hash. Results show paths relative to the working directory.
 */
#pragma once

#include "tests/lib/transcript.h"

struct sandbox {
	const char *directory; /* the transcripts' directory, relative to tests/data */
	const struct transcript_command *commands;
	size_t n_commands;
	void (*begin)(void); /* called before each transcript */
	void (*end)(void);   /* called after each transcript */
};

/**
 * Replays the transcripts, and returns the exit status of the test. The test is skipped unless it
 * runs as root.
 */
int sandbox_replay(const struct sandbox *s);
/** Adds a line to the result of the current command. This function is not thread-safe. */
void sandbox_print(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/** Returns true if `rc` is 0. Otherwise, prints the error and returns false. */
bool sandbox_check(int rc, const struct sw_error *err);
/** Runs a shell command and prints its output. Also prints the exit status, unless it is 0. */
void sandbox_shell(const char *command);
/**
 * Returns the name of the file in blobs/ whose hash starts with `hex`, or "?" if there is none. The
 * caller frees the result.
 */
char *sandbox_blob_name(const char *hex);
