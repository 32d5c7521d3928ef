/*
 * Keeps one channel to each agent that this manager has called, for builds, logs, exec and the
 * like. When a node reports a new address, the channel to its old address is closed. Otherwise a
 * hostile node could make channels pile up by changing its address repeatedly.
 *
 * A reboot ends the channel too. Its connection would look alive until the next call failed on it.
 */
#include "manager/control/internal.h"

#include "base/assert.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/node/node_fault.h"

struct agent_channel {
	struct rpc_channel *rpc;
	struct rpc_channel *narrow_rpc; /* NULL until it is needed */
	char *address;                  /* HOST:PORT */
	char *boot_id;
};

static void agent_channel_close(void *arg)
{
	struct agent_channel *channel = arg;

	if (channel->rpc != NULL)
		rpc_channel_close(channel->rpc, NULL, NULL);
	if (channel->narrow_rpc != NULL)
		rpc_channel_close(channel->narrow_rpc, NULL, NULL);
	free(channel->address);
	free(channel->boot_id);
	free(channel);
}

static struct rpc_channel *open_channel(struct control *c, uint64_t node_id, const char *address,
					bool is_narrow)
{
	const struct rpc_channel_options options = {.address = address,
						    .tls = c->env.tls,
						    .connect_timeout_ms = 3000,
						    .keepalive_ms = 10000,
						    .fail_fast = true,
						    .is_narrow = is_narrow,
						    .dialer = &c->agent_dialer,
						    .node_id = node_id};

	return rpc_channel_new(c->env.loop, &options);
}

struct rpc_channel *ctl_get_or_open_channel(struct control *c, const Pb__Node *n)
{
	const char *own_address = n->id == c->env.self_node_id ? c->env.self_address : NULL;
	sw_autofree char *address = sw_asprintf("%s:%u", own_address ?: n->description->address,
						n->description->peer_port);
	struct agent_channel *channel = sw_strmap_get(&c->agent_channels, sw_id_format(n->id).text);

	if (channel != NULL && sw_streq(channel->address, address) &&
	    sw_streq(channel->boot_id, n->description->boot_id))
		return channel->rpc;
	if (channel != NULL)
		agent_channel_close(channel);
	channel = sw_new(struct agent_channel);
	channel->rpc = open_channel(c, n->id, address, /* is_narrow */ false);
	channel->address = take_ptr(&address);
	channel->boot_id = sw_strdup(n->description->boot_id);
	sw_strmap_set(&c->agent_channels, sw_id_format(n->id).text, channel);
	return channel->rpc;
}

struct rpc_channel *ctl_get_narrow_channel(struct control *c, uint64_t node_id)
{
	struct agent_channel *channel =
		sw_strmap_get(&c->agent_channels, sw_id_format(node_id).text);

	SW_ASSERT(channel != NULL);
	if (channel->narrow_rpc == NULL)
		channel->narrow_rpc =
			open_channel(c, node_id, channel->address, /* is_narrow */ true);
	return channel->narrow_rpc;
}

void ctl_end_calls_to_failed_disk(struct control *c, const struct store_change *change)
{
	const Pb__Node *old = (const Pb__Node *)change->old, *n = (const Pb__Node *)change->new;
	struct agent_channel *channel;
	struct sw_error err;

	if (change->kind != PB__KIND__KIND_NODE || old == NULL || n == NULL ||
	    node_disk_fault(old->description) != NULL || node_disk_fault(n->description) == NULL)
		return;
	channel = sw_strmap_remove(&c->agent_channels, sw_id_format(n->id).text);
	if (channel == NULL)
		return;
	sw_fail(&err, SW_EUNAVAIL, "the disk of node %s has failed (swarmctl status); try again",
		n->description->hostname);
	rpc_channel_close_with(take_ptr(&channel->rpc), &err, NULL, NULL);
	if (channel->narrow_rpc != NULL)
		rpc_channel_close_with(take_ptr(&channel->narrow_rpc), &err, NULL, NULL);
	agent_channel_close(channel);
}

void ctl_close_agent_channels(struct control *c)
{
	sw_strmap_fini(&c->agent_channels, agent_channel_close);
	c->agent_channels = (struct sw_strmap){0};
}
