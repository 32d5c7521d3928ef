#include "tests/sim/sim_net.h"

#include "base/mem.h"

#include <string.h>

struct packet {
	struct sim_net *net;
	int from, to;
	size_t len;
	uint8_t data[];
};

/* `should_run` is false if the simulation ended before the packet could arrive. */
static void deliver_packet(void *arg, bool should_run)
{
	struct packet *packet = arg;

	if (should_run && !packet->net->blocked[packet->from][packet->to])
		packet->net->deliver(packet->net->arg, packet->from, packet->to, packet->data,
				     packet->len);
	free(packet);
}

static void schedule_packet(struct sim_net *net, int from, int to, const uint8_t *p, size_t len,
			    uint64_t max_delay_ms)
{
	struct packet *packet = sw_alloc(sizeof *packet + len);
	uint64_t arrival_ms = net->sim->now_ms + sw_rand_range(&net->sim->rand, 1, max_delay_ms);

	*packet = (struct packet){.net = net, .from = from, .to = to, .len = len};
	memcpy(packet->data, p, len);
	if (net->in_order && arrival_ms < net->last_arrival_ms[from][to])
		arrival_ms = net->last_arrival_ms[from][to];
	net->last_arrival_ms[from][to] = arrival_ms;
	sim_schedule(net->sim, arrival_ms - net->sim->now_ms, deliver_packet, packet);
}

bool sim_net_send(struct sim_net *net, int from, int to, const uint8_t *p, size_t len)
{
	if (net->blocked[from][to])
		return false;
	if (!net->in_order && sim_chance(net->sim, net->loss_percent))
		return true;
	schedule_packet(net, from, to, p, len, net->max_delay_ms);
	if (!net->in_order && sim_chance(net->sim, net->duplicate_percent))
		schedule_packet(net, from, to, p, len, net->max_delay_ms);
	if (net->late_percent > 0 && sim_chance(net->sim, net->late_percent))
		schedule_packet(net, from, to, p, len, 20000);
	return true;
}
