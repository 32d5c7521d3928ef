#include "runtime/container/crun.h"

#include "base/blocking.h"
#include "base/mem.h"
#include "base/str.h"

#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { RELEASE_TIMEOUT_MS = 1000 };

bool rt_is_crun(const char *runtime)
{
	const char *slash = strrchr(runtime, '/');

	return sw_skip_prefix(slash != NULL ? slash + 1 : runtime, "crun") != NULL;
}

/*
 * After "crun create", the container's process waits for a byte from a FIFO in crun's state
 * directory. For as long as the FIFO exists, crun takes the container for not yet started.
 */
bool rt_crun_release(const char *runtime_root, const char *id)
{
	sw_autofree char *path = sw_asprintf("%s/%s/exec.fifo", runtime_root, id);
	/* This fails if the FIFO has no reader. */
	sw_autoclose int fd = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
	struct stat st;

	SW_WARN_IF_ON_LOOP_THREAD();
	if (fd < 0 || fstat(fd, &st) < 0 || !S_ISFIFO(st.st_mode) || write(fd, "", 1) != 1)
		return false;
	/* In the other order, an agent that died in between would leave it waiting for good. */
	(void)unlink(path);
	/* The process closes its end once it has the byte. If it is frozen, the byte will keep. */
	(void)poll(&(struct pollfd){.fd = fd}, 1, RELEASE_TIMEOUT_MS);
	return true;
}
