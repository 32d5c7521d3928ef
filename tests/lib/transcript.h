/**
 * A transcript is a text file in which each unindented line is a command for a test to run, and the
 * indented lines below it are the expected results. Empty lines and comments (#) are not run. In a
 * result, "~" stands for an empty line. Two commands, "object" and "answer", are exceptions: an
 * indented line below them is a continuation of the command, not a result.
 *
 * Two environment variables control a run. SW_ACCEPT=1 writes the actual results into the files;
 * review the diff before committing it. SW_TRANSCRIPT=FILE replays only that file.
 */
#pragma once

#include "base/buf.h"

struct transcript;

/** Adds lines to the result, each starting with `prefix`. Long results are truncated. */
void transcript_add_result(struct transcript *t, const char *prefix, const char *text);

struct transcript_ops {
	void (*begin)(const char *file); /* before the first line of a file; may be NULL */
	void (*run)(struct transcript *t, const char *line);
	void (*end)(void); /* after the last line of a file; may be NULL */
};
/**
 * Replays all transcripts in `directory` (relative to tests/data) in alphabetical order, and prints
 * any differences from the expected results. Returns the number of files that differ.
 */
unsigned transcript_replay_dir(const char *directory, const struct transcript_ops *ops);

/* ---- for lines of the form "COMMAND ARGUMENTS; COMMAND ARGUMENTS" ---- */

struct transcript_command {
	const char *name;
	void (*run)(char *args);
};
/** Runs the commands of a line; an unknown command aborts the program. */
void transcript_run_commands(const char *line, const struct transcript_command *commands, size_t n);
/** Splits off and returns the next word. Returns an empty string if none is left. */
char *transcript_next_word(char **args);
