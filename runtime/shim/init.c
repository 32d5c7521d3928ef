/* Runs as PID 1 in containers started with --init: forwards signals and reaps orphans. */
#include "runtime/shim/shim.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Prints the error, and returns the exit code that a shell would use for it. */
static int report_exec_error(const char *program, int error)
{
	const char *reason = strerror(error);

	(void)!write(2, program, strlen(program));
	(void)!write(2, ": ", 2);
	(void)!write(2, reason, strlen(reason));
	(void)!write(2, "\n", 1);
	return error == ENOENT ? 127 : 126;
}

int container_init_main(char **argv)
{
	sigset_t all_signals, no_signals;
	pid_t child;

	sigfillset(&all_signals);
	sigemptyset(&no_signals);
	sigprocmask(SIG_BLOCK, &all_signals, NULL);
	child = fork();
	if (child < 0)
		return report_exec_error(argv[0], errno);
	if (child == 0) {
		setpgid(0, 0);
		tcsetpgrp(0, getpid());
		sigprocmask(SIG_SETMASK, &no_signals, NULL);
		execvp(argv[0], argv);
		_exit(report_exec_error(argv[0], errno));
	}
	for (;;) {
		int sig = sigwaitinfo(&all_signals, NULL), status;
		pid_t pid;

		if (sig > 0 && sig != SIGCHLD)
			kill(child, sig);
		while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
			if (pid == child)
				return WIFEXITED(status) ? WEXITSTATUS(status)
							 : 128 + WTERMSIG(status);
	}
}
