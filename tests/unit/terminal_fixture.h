/** Runs a function in a process that a new terminal controls, and types into that terminal. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <pty.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utmp.h>

enum { TIMEOUT_MS = 60000 };

struct session {
	int master, slave;
	pid_t pid;
	struct termios before;
	char output[8192];
	size_t n_output;
};

static inline void start(struct session *s, int (*child)(void), const char *typed_ahead)
{
	*s = (struct session){0};
	assert_int_equal(openpty(&s->master, &s->slave, NULL, NULL, NULL), 0);
	assert_int_equal(tcgetattr(s->slave, &s->before), 0);
	assert_int_equal(write(s->master, typed_ahead, strlen(typed_ahead)), strlen(typed_ahead));
	if (*typed_ahead != 0) /* it reaches the other end a moment later */
		assert_int_equal(poll(&(struct pollfd){s->slave, POLLIN}, 1, TIMEOUT_MS), 1);
	fflush(NULL);
	s->pid = fork();
	assert_true(s->pid >= 0);
	if (s->pid > 0)
		return;
	close(s->master);
	signal(SIGINT, SIG_DFL);
	signal(SIGHUP, SIG_DFL);
	unsetenv("CI");
	alarm(TIMEOUT_MS / 1000);
	_exit(login_tty(s->slave) == 0 ? child() : 1);
}

static inline void expect(struct session *s, const char *text)
{
	while (strstr(s->output, text) == NULL) {
		if (poll(&(struct pollfd){s->master, POLLIN}, 1, TIMEOUT_MS) != 1)
			fail_msg("expected \"%s\" in: %s", text, s->output);
		ssize_t n = read(s->master, s->output + s->n_output,
				 sizeof s->output - s->n_output - 1);

		assert_true(n > 0);
		s->n_output += (size_t)n;
	}
}

static inline void type(const struct session *s, const char *keys)
{
	assert_int_equal(write(s->master, keys, strlen(keys)), strlen(keys));
}

/* Returns the child's status, as waitpid gives it. */
static inline int finish(struct session *s)
{
	struct termios after;
	int status;

	assert_int_equal(waitpid(s->pid, &status, 0), s->pid);
	assert_int_equal(tcgetattr(s->master, &after), 0);
	assert_int_equal(after.c_lflag, s->before.c_lflag);
	close(s->master);
	close(s->slave);
	return status;
}
