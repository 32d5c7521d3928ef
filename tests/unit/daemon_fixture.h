/*
 * Runs a daemon's main function in a child process. A test that uses this header must #include the
 * daemon's main.c, with `main` renamed to daemon_main. Each input line in the test's transcripts
 * (lib/transcript.h) is a command line for the daemon.
 */
#pragma once

#include "base/assert.h"
#include "base/blocking.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "tests/lib/transcript.h"

#include <stdio.h>
#include <sys/socket.h>

int daemon_main(int argc, char **argv);

static enum sw_log_level log_level = SW_LOG_INFO;

void sw_log_init(const char *name, enum sw_log_level level)
{
	if ((log_level = level) == SW_LOG_DEBUG)
		dprintf(1, "%s logs at debug level\n", name);
}

enum sw_log_level sw_log_min_level(void)
{
	return log_level;
}

/* Prints only errors. Warnings would make the output depend on how busy the host is. */
void sw_log_write(enum sw_log_level level, const char *event, const struct sw_kv *kv)
{
	if (level == SW_LOG_ERROR)
		dprintf(1, "%s: %s=%s\n", event, kv->key, kv->text);
}

/* Prints a setting, unless it is NULL. The test program's own directory is shown as BIN/. */
static void print_setting(const char *name, const char *value)
{
	sw_autofree char *bin_dir = sw_path_beside_executable("");
	const char *relative = value != NULL ? sw_skip_prefix(value, bin_dir) : NULL;

	if (value != NULL)
		dprintf(1, "%s: %s%s\n", name, relative != NULL ? "BIN/" : "", relative ?: value);
}

static void print_setting_list(const char *name, char *const *values)
{
	for (; values != NULL && *values != NULL; values++)
		print_setting(name, *values);
}

/* Runs the command line `line`, and adds its output and exit status to the transcript. */
static void run_daemon(struct transcript *t, const char *line)
{
	sw_autostrv char **argv = sw_strv_split(line, ' ');
	char text[4096] = "";
	int fds[2];
	pid_t pid;

	SW_ASSERT(socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0);
	if ((pid = fork()) == 0) {
		alarm(120);
		signal(SIGPIPE, SIG_DFL);
		dup2(fds[1], 1);
		_exit(daemon_main((int)sw_strv_len(argv), argv));
	}
	close(fds[1]);
	for (ssize_t text_len = 0, n_read;
	     (n_read = read(fds[0], text + text_len, sizeof text - 1 - (size_t)text_len)) > 0;)
		text_len += n_read;
	close(fds[0]);
	transcript_add_result(t, "", text);
	snprintf(text, sizeof text, "status %d", sw_child_wait(pid));
	transcript_add_result(t, "", text);
}
