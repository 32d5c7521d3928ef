/*
 * For tests that never cut the power. Flushing a busy disk can take seconds, which slows a test down,
 * and makes Raft members elect a new leader.
 */
#include <unistd.h>

int fsync(int fd)
{
	(void)fd;
	return 0;
}

int fdatasync(int fd)
{
	return fsync(fd);
}
