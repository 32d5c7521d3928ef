#include "agent/task/host_ports.h"

#include "base/mem.h"
#include "proto/network/ports.h"

#include <string.h>

/* On a host that uses half of the range, all of these fail once in 65,000 starts. */
enum { DRAWS_MAX = 16 };

void host_ports_keep(struct task *t)
{
	Pb__Task *task = t->assignment->task;
	size_t n_bytes = task->n_host_ports * sizeof *task->host_ports;

	if (task->n_host_ports == 0)
		return;
	if (t->status.n_host_ports == task->n_host_ports) {
		memcpy(task->host_ports, t->status.host_ports, n_bytes);
		return;
	}
	free(t->status.host_ports);
	t->status.host_ports = sw_memdup(task->host_ports, n_bytes);
	t->status.n_host_ports = task->n_host_ports;
}

static uint32_t draw_port(const struct task *t)
{
	uint32_t port;
	bool is_taken;

	do {
		port = EPHEMERAL_PORT_FIRST +
		       (uint32_t)sw_rand_below(t->env->rand,
					       EPHEMERAL_PORT_LAST - EPHEMERAL_PORT_FIRST + 1);
		is_taken = false;
		for (size_t i = 0; i < t->status.n_host_ports; i++)
			is_taken |= t->status.host_ports[i] == port;
	} while (is_taken && t->status.n_host_ports < EPHEMERAL_PORT_LAST - EPHEMERAL_PORT_FIRST);
	return port;
}

bool host_ports_replace(struct task *t, const struct sw_error *err)
{
	uint32_t busy_port = ports_find_busy(err);
	size_t i = 0;

	while (i < t->status.n_host_ports && t->status.host_ports[i] != busy_port)
		i++;
	if (busy_port == 0 || i == t->status.n_host_ports ||
	    t->n_port_draws >= DRAWS_MAX * t->status.n_host_ports)
		return false;
	t->n_port_draws++;
	t->status.host_ports[i] = draw_port(t);
	host_ports_keep(t);
	tasks_save_record(t->tasks, t);
	t->env->on_status(t->env->arg, &t->status);
	return true;
}
