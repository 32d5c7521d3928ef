/* Counts a container's incoming TCP connections by reading the files in /proc/PID/net. */
#include "runtime/container/connections.h"

#include "base/mem.h"

#include <inttypes.h>

enum { LINE_MAX_LEN = 512, STATE_LISTEN = 0x0a /* the kernel's TCP_LISTEN */ };

/*
 * Lines in /proc/net/tcp have the form "SLOT: LOCAL:PORT REMOTE:PORT STATE TXQUEUE:RXQUEUE ...".
 * All of these fields except SLOT are hexadecimal. The kernel lists listening sockets first; for
 * those, RXQUEUE is the length of the accept queue.
 */
unsigned rt_parse_accept_queue_length(FILE *tcp)
{
	char line[LINE_MAX_LEN];
	unsigned sum = 0, state, n_queued;

	if (fgets(line, sizeof line, tcp) == NULL) /* skip the header line */
		return 0;
	while (fgets(line, sizeof line, tcp) != NULL &&
	       sscanf(line, " %*u: %*[0-9A-F]:%*x %*[0-9A-F]:%*x %x %*x:%x", &state, &n_queued) ==
		       2 &&
	       state == STATE_LISTEN)
		sum += n_queued;
	return sum;
}

/*
 * /proc/net/snmp has one "Tcp:" line with names and another with values. The sixth value,
 * PassiveOpens, counts the incoming connections.
 */
uint64_t rt_parse_total_connection_count(FILE *snmp)
{
	char line[LINE_MAX_LEN];
	uint64_t passive_opens;

	while (fgets(line, sizeof line, snmp) != NULL)
		if (sscanf(line, "Tcp: %*d %*d %*d %*d %*d %" SCNu64, &passive_opens) == 1)
			return passive_opens;
	return 0;
}

static FILE *open_proc_net(pid_t pid, const char *name)
{
	char path[48];

	snprintf(path, sizeof path, "/proc/%d/net/%s", (int)pid, name);
	return fopen(path, "re");
}

uint64_t rt_total_connection_count(pid_t pid)
{
	FILE *f = open_proc_net(pid, "snmp");
	uint64_t n;

	if (f == NULL)
		return 0;
	n = rt_parse_total_connection_count(f);
	fclose(f);
	return n;
}

unsigned rt_accept_queue_length(pid_t pid)
{
	static const char *const names[] = {"tcp", "tcp6"};
	unsigned sum = 0;

	for (size_t i = 0; i < SW_COUNT(names); i++) {
		FILE *f = open_proc_net(pid, names[i]);

		if (f == NULL)
			continue;
		sum += rt_parse_accept_queue_length(f);
		fclose(f);
	}
	return sum;
}
