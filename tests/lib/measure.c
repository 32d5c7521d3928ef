/*
 * measure FILE NAME COMMAND...: runs a test, exits with its status, and appends a line to FILE:
 * the name, the status, the elapsed seconds and the processor's seconds.
 *
 * time(1) would miss most of an integration test, because a lab's daemons outlive the scripts that
 * start them. This program adopts such orphans, so that their time counts once they have ended.
 */
#include <err.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { SKIPPED = 77 };

static volatile sig_atomic_t test;

/* The terminal's signals don't reach the test's session. */
static void forward_signal(int number)
{
	kill(-test, number);
}

static double now_s(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static double children_processor_s(void)
{
	struct rusage u;

	getrusage(RUSAGE_CHILDREN, &u);
	return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
	       (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

/* Returns the status as a shell would report it. The deadline is CTest's. */
static int wait_for_test(void)
{
	int status = 0;

	for (pid_t ended = 0; ended != test;) {
		ended = wait(&status);
		if (ended < 0)
			err(2, "wait");
	}
	if (WIFEXITED(status))
		return WEXITSTATUS(status);
	warnx("the test was ended by signal %d", WTERMSIG(status));
	return 128 + WTERMSIG(status);
}

int main(int argc, char **argv)
{
	if (argc < 4)
		errx(2, "usage: measure FILE NAME COMMAND...");
	if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0)
		err(2, "prctl");

	double start_s = now_s();

	test = fork();
	if (test < 0)
		err(2, "fork");
	if (test == 0) {
		/*
		 * Most kernels share the processor among sessions, and each daemon of a lab has its own.
		 * In one session, all tests together would get as much as a single daemon.
		 */
		setsid();
		execvp(argv[3], argv + 3);
		err(127, "%s", argv[3]);
	}
	signal(SIGINT, forward_signal);
	signal(SIGTERM, forward_signal);
	signal(SIGHUP, forward_signal);

	int status = wait_for_test();
	FILE *file = fopen(argv[1], "ae"); /* one write, so parallel tests don't mix their lines */

	if (status == SKIPPED) /* CTest's log would not show it; see list_skips in tests/ctest.sh */
		puts("[  SKIPPED ] the whole test");
	if (file == NULL)
		err(2, "%s", argv[1]);
	fprintf(file, "%s %d %.1f %.1f\n", argv[2], status, now_s() - start_s,
		children_processor_s());
	if (fclose(file) != 0)
		err(2, "%s", argv[1]);
	return status;
}
