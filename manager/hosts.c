/*
 * A node is overdue if its heartbeats are late. This file connects to the agent's port on each
 * overdue node, to find out whether the whole host is down or only the agent. Only a running host
 * can refuse a connection, so a refusal means that the node's containers are still running. The
 * leader then gives the agent time to restart.
 */
#include "manager/internal.h"

#include "base/clock.h"

enum {
	OVERDUE_NODES_MAX = 256,   /* maximum number of probes started at once */
	CONNECT_TIMEOUT_MS = 1500, /* short, because a running host answers quickly */
};

/* An attempt to connect to the agent's port on one node. */
struct probe {
	struct sw_list link; /* in manager.probes */
	struct manager *manager;
	uint64_t node_id;
	uv_tcp_t tcp;
	uv_connect_t connect;
	struct sw_timer timeout;
	struct sw_refcount refcount; /* drops to zero once `tcp` and `timeout` are closed */
};

static void probe_on_closed(struct sw_refcount *refcount)
{
	struct probe *p = container_of(refcount, struct probe, refcount);
	struct sw_refcount *manager_refcount = &p->manager->refcount;

	free(p);
	sw_refcount_release(manager_refcount);
}

static void tcp_on_closed(uv_handle_t *h)
{
	sw_refcount_release(&container_of((uv_tcp_t *)h, struct probe, tcp)->refcount);
}

static void probe_close(struct probe *p)
{
	if (uv_is_closing((uv_handle_t *)&p->tcp))
		return;
	sw_list_remove(&p->link);
	sw_timer_close(&p->timeout);
	uv_close((uv_handle_t *)&p->tcp, tcp_on_closed);
	sw_refcount_call_when_zero(&p->refcount, probe_on_closed);
}

static void probe_on_connect(uv_connect_t *c, int status)
{
	struct probe *p = container_of(c, struct probe, connect);

	if (status == UV_ECONNREFUSED)
		leader_record_connection_refused(p->manager->leader, p->node_id, sw_mono_ms());
	probe_close(p);
}

static void probe_on_timeout(struct sw_timer *t)
{
	probe_close(container_of(t, struct probe, timeout));
}

static bool is_being_probed(const struct manager *m, uint64_t node_id)
{
	sw_list_each (l, &m->probes)
		if (sw_list_entry(l, struct probe, link)->node_id == node_id)
			return true;
	return false;
}

static bool parse_agent_address(const Pb__NodeDescription *d, struct sockaddr_storage *ret)
{
	return uv_ip4_addr(d->address, (int)d->peer_port, (struct sockaddr_in *)ret) == 0 ||
	       uv_ip6_addr(d->address, (int)d->peer_port, (struct sockaddr_in6 *)ret) == 0;
}

static void probe_host(struct manager *m, uint64_t node_id)
{
	const Pb__Node *node = store_node(m->store, node_id);
	struct sockaddr_storage address;
	struct probe *p;

	if (node == NULL || node->description == NULL || node->description->peer_port == 0 ||
	    is_being_probed(m, node_id) || !parse_agent_address(node->description, &address))
		return;
	p = sw_new(struct probe);
	p->manager = m;
	p->node_id = node_id;
	sw_list_append(&m->probes, &p->link);
	sw_refcount_acquire(&m->refcount);
	uv_tcp_init(m->loop, &p->tcp);
	sw_refcount_acquire(&p->refcount);
	sw_timer_init(&p->timeout, m->loop, &p->refcount, probe_on_timeout);
	sw_timer_set(&p->timeout, CONNECT_TIMEOUT_MS);
	if (uv_tcp_connect(&p->connect, &p->tcp, (struct sockaddr *)&address, probe_on_connect) !=
	    0)
		probe_close(p);
}

void hosts_probe_overdue_nodes(struct manager *m)
{
	uint64_t overdue_node_ids[OVERDUE_NODES_MAX];
	size_t n_overdue =
		m->refcount.closing
			? 0
			: leader_list_overdue_nodes(m->leader, overdue_node_ids, OVERDUE_NODES_MAX);

	for (size_t i = 0; i < n_overdue; i++)
		probe_host(m, overdue_node_ids[i]);
}

void hosts_cancel_probes(struct manager *m)
{
	sw_list_each_safe (l, &m->probes)
		probe_close(sw_list_entry(l, struct probe, link));
}
