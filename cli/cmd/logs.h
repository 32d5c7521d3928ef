/** Prints the log lines of tasks as they arrive from a manager (cmd_logs.c). */
#pragma once

#include "cli/client/cli.h"

struct log_printer {
	struct cli *cli;
	/** Returns what comes before a line, which the caller frees, or NULL to leave the line out. */
	char *(*lead)(struct log_printer *l, const Pb__LogLine *line);
	bool only_stdout; /* the tasks' standard error goes there too */
	/*
	 * Long lines arrive in pieces. This is the stream (stdout or stderr) that holds a partly
	 * printed line, or NULL if there is no such line.
	 */
	FILE *partial_line_file;
	uint64_t partial_line_task_id; /* the task that wrote the partly printed line */
};

/** Returns false once standard output has failed. */
bool log_printer_print(struct log_printer *l, const Pb__LogLine *line);
/**
 * Applies the options follow, tail and since to the request, and prints the logs until they end. Ctrl-C
 * ends them too, and sets the exit status.
 */
int log_printer_run(struct log_printer *l, Pb__LogsRequest *request,
		    struct sw_error *err) SW_MUST_CHECK;
