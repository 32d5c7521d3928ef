/**
 * Transcripts: files with lines that a test runs, and the expected results indented below. Empty
 * lines and comments (#) stay as they are. Text indented below "object …" and "answer …" continues
 * that line.
 *
 * SW_ACCEPT=1 writes the new results into the files: read the diff before you commit it.
 * SW_TRANSCRIPT=nodes.txt replays only that file.
 */
#pragma once

#include "base/buf.h"

struct transcript;

/** Adds lines to the result, each prefixed with `mark`. Long results are truncated. */
void transcript_put(struct transcript *t, const char *mark, const char *text);

struct transcript_ops {
	void (*begin)(const char *file); /* before the first line of a file; may be NULL */
	void (*run)(struct transcript *t, const char *line);
	void (*end)(void); /* may be NULL */
};
/**
 * Replays all files of data/FOLDER in alphabetical order. Prints differences; returns how many
 * files differ.
 */
unsigned transcripts_replay(const char *folder, const struct transcript_ops *ops);

/* ---- for lines of the form "COMMAND ARGUMENTS; COMMAND ARGUMENTS" ---- */

struct transcript_command {
	const char *name;
	void (*run)(char *args);
};
/** Runs the commands of a line; an unknown one ends the program. */
void transcript_run(const char *line, const struct transcript_command *commands, size_t n);
/** Splits off and returns the next word. Returns an empty string if none is left. */
char *transcript_word(char **args);
