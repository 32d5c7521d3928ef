#include "base/fd_table.h"

#include <sched.h>
#include <signal.h>
#include <stddef.h>

int sw_unshare_fd_table(void)
{
	sigset_t blocked;

	sigfillset(&blocked);
	sigdelset(&blocked, SIGSEGV); /* so that the sanitizers can still report a crash */
	pthread_sigmask(SIG_BLOCK, &blocked, NULL);
	return unshare(CLONE_FILES);
}
