/* Runs in the host check's container. It never waits, so it ends even if the agent has died. */
#include "runtime/shim/trial.h"

#include "runtime/shim/shim.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int report(const char *action)
{
	dprintf(2, "it can't %s: %s\n", action, strerror(errno));
	return 1;
}

int trial_main(void)
{
	const struct sockaddr_in peer = {.sin_family = AF_INET,
					 .sin_port = htons(TRIAL_PEER_PORT),
					 .sin_addr = {htonl(TRIAL_PEER_ADDRESS)}};
	int fd;

	/* This takes whiteouts and extended attributes, which a successful mount does not prove. */
	if (rmdir(TRIAL_DIR) < 0 || mkdir(TRIAL_DIR, 0755) < 0)
		return report("replace a directory of its image");
	fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
	if (fd < 0 || sendto(fd, "", 1, 0, (const struct sockaddr *)&peer, sizeof peer) < 0)
		return report("send a packet");
	return 0;
}
