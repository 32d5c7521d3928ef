#include "overlay/lb.h"

#include "base/id.h"
#include "base/mem.h"
#include "overlay/addr.h"

#include <stdio.h>
#include <stdlib.h>

struct member { /* an endpoint of a service */
	uint32_t address;
	bool accepting; /* accepts new connections */
};

struct service {
	uint64_t id, state; /* `state` is the lb_generation of its last change */
	uint32_t vip;
	struct member *members; /* sorted by address */
	size_t n;
	size_t rotate; /* the offset at which the round-robin begins */
	bool removed;
};

struct stale_flow { /* a backend that accepted connections, or existed, before `state` */
	uint64_t state;
	struct lb_flow flow;
};

struct lb {
	uint64_t network_id, state, forgotten;
	struct omap services; /* (service, 0) -> struct service */
	struct stale_flow *log;
	size_t n_log, cap_log;
};

struct lb *lb_new(uint64_t network_id)
{
	struct lb *lb = sw_new(struct lb);

	lb->network_id = network_id;
	return lb;
}

static void lb_service_free(struct service *s)
{
	free(s->members);
	free(s);
}

void lb_free(struct lb *lb)
{
	struct omap_iter it;

	if (lb == NULL)
		return;
	it = omap_begin(&lb->services);
	for (struct service *s; (s = omap_next(&it)) != NULL;)
		lb_service_free(s);
	omap_fini(&lb->services);
	free(lb->log);
	free(lb);
}

uint64_t lb_generation(const struct lb *lb)
{
	return lb->state;
}

/* ---- changes ---- */

static int by_address(const void *a, const void *b)
{
	uint32_t x = ((const struct member *)a)->address;
	uint32_t y = ((const struct member *)b)->address;

	return (x > y) - (x < y);
}

/* Omits endpoints on nodes that are down, because their connections would be lost. */
static size_t members_of(const struct view *v, uint64_t service, struct member **ret)
{
	struct omap_iter it = omap_seek(&v->members, omap_id(service));
	struct member *members = NULL;
	size_t n = 0, cap = 0;

	for (const Pb__Endpoint *e; (e = omap_next_in(&it, service)) != NULL;) {
		if (e->address == 0 || view_is_down(v, e->node_id))
			continue;
		sw_grow(members, cap, n + 1);
		members[n++] = (struct member){e->address, view_accepts_connections(e)};
	}
	if (n > 0)
		qsort(members, n, sizeof *members, by_address);
	*ret = members;
	return n;
}

/*
 * Entries are unique, so that even repeated failures can't make the list longer than the number of
 * addresses.
 */
static void lb_log_flow(struct lb *lb, uint32_t vip, uint32_t backend, bool all)
{
	for (size_t i = 0; i < lb->n_log; i++) {
		const struct lb_flow *f = &lb->log[i].flow;

		if (f->vip == vip && f->backend == backend && f->all == all) {
			lb->log[i].state = lb->state + 1;
			return;
		}
	}
	sw_grow(lb->log, lb->cap_log, lb->n_log + 1);
	lb->log[lb->n_log++] =
		(struct stale_flow){lb->state + 1, {.vip = vip, .backend = backend, .all = all}};
}

/** Records the connections to end. Returns true if anything differs. */
static bool diff_members(struct lb *lb, const struct service *s, const struct member *new, size_t n)
{
	bool differs = s->n != n;
	size_t k = 0;

	for (size_t i = 0; i < s->n; i++) {
		const struct member *old = &s->members[i];

		while (k < n && new[k].address < old->address)
			k++;
		if (k == n || new[k].address != old->address)
			lb_log_flow(lb, s->vip, old->address, true);
		else if (old->accepting && !new[k].accepting)
			lb_log_flow(lb, s->vip, old->address, false);
		differs = differs || k == n || new[k].address != old->address ||
			  new[k].accepting != old->accepting;
	}
	return differs;
}

static void lb_refresh_service(struct lb *lb, const struct view *v, uint64_t id, uint64_t rotate)
{
	struct service *s = omap_get(&lb->services, omap_id(id));
	const Pb__ServiceView *service_view = view_service(v, id);
	struct member *members = NULL;
	size_t n;
	bool differs;

	if (service_view == NULL || service_view->vip == 0) {
		if (s == NULL || s->removed)
			return;
		diff_members(lb, s, NULL, 0);
		s->removed = true;
		s->n = 0;
		s->state = lb->state + 1;
		return;
	}
	n = members_of(v, id, &members);
	differs = s == NULL || s->removed;
	if (s == NULL) {
		s = sw_new(struct service);
		s->id = id;
		omap_set(&lb->services, omap_id(id), s);
	}
	s->vip = service_view->vip; /* constant for the life of the service */
	if (!diff_members(lb, s, members, n) && !differs) {
		free(members);
		return;
	}
	free(s->members);
	s->members = members;
	s->n = n;
	s->removed = false;
	s->rotate = (size_t)(rotate % (n > 0 ? n : 1));
	s->state = lb->state + 1;
}

void lb_refresh(struct lb *lb, struct view *v, uint64_t rotate)
{
	struct omap_iter it = omap_begin(&v->touched), known = omap_begin(&lb->services);
	bool changed = false;

	while (!v->touched_all && omap_next(&it) != NULL)
		lb_refresh_service(lb, v, it.key.a, rotate);
	if (v->touched_all) {
		while (omap_next(&known) != NULL)
			lb_refresh_service(lb, v, known.key.a, rotate);
		it = omap_begin(&v->services);
		while (omap_next(&it) != NULL)
			lb_refresh_service(lb, v, it.key.a, rotate);
	}
	omap_fini(&v->touched);
	v->touched_all = false;
	known = omap_begin(&lb->services);
	for (const struct service *s; (s = omap_next(&known)) != NULL && !changed;)
		changed = s->state > lb->state;
	if (changed)
		lb->state++;
}

void lb_forget_before(struct lb *lb, uint64_t generation)
{
	struct omap_iter it = omap_begin(&lb->services);
	struct omap removed = {0};
	size_t kept = 0;

	if (generation <= lb->forgotten)
		return;
	lb->forgotten = generation;
	for (size_t i = 0; i < lb->n_log; i++)
		if (lb->log[i].state > generation)
			lb->log[kept++] = lb->log[i];
	lb->n_log = kept;
	for (struct service *s; (s = omap_next(&it)) != NULL;)
		if (s->removed && s->state <= generation)
			omap_set(&removed, it.key, s);
	it = omap_begin(&removed);
	for (struct service *s; (s = omap_next(&it)) != NULL;) {
		omap_remove(&lb->services, it.key);
		lb_service_free(s);
	}
	omap_fini(&removed);
}

/* ---- text ---- */

static struct addr_text ip_text(uint32_t a)
{
	return addr_text(ADDR_IPV4, a);
}

static void add_backends(const struct lb *lb, const struct service *s, struct sw_buf *out)
{
	struct sw_id_text net = sw_id(lb->network_id), id = sw_id(s->id);
	uint32_t last = 0;
	size_t n = 0, k = 0;

	for (size_t i = 0; i < s->n; i++)
		n += s->members[i].accepting;
	if (n == 0) {
		sw_buf_addf(out,
			    "add rule ip lb_%s s_%s meta l4proto tcp reject with tcp reset\n"
			    "add rule ip lb_%s s_%s reject with icmp type port-unreachable\n",
			    net.s, id.s, net.s, id.s);
		return;
	}
	sw_buf_addf(out, "add rule ip lb_%s s_%s dnat to ", net.s, id.s);
	if (n > 1)
		sw_buf_addf(out, "numgen inc mod %zu map { ", n);
	for (size_t i = 0; i < s->n; i++) {
		if (!s->members[i].accepting)
			continue;
		if (n > 1)
			sw_buf_addf(out, "%s%zu : ", k > 0 ? ", " : "", (k + s->rotate) % n);
		last = s->members[i].address;
		sw_buf_adds(out, ip_text(last).s);
		k++;
	}
	sw_buf_adds(out, n > 1 ? " }\n" : "\n");
	if (n >
	    1) /* a fallback for packets that arrive while the map is replaced; see gate_text.c */
		sw_buf_addf(out, "add rule ip lb_%s s_%s dnat to %s\n", net.s, id.s,
			    ip_text(last).s);
}

/* The kernel uses chains of type nat only for connections that it tracks, and tracks connections
 * only if some rule contains "ct" or performs NAT. A service without backends has no NAT rule, so
 * without the "ct" match here, packets to it would be sent unchanged instead of being rejected, and
 * the client would wait for seconds. */
static const char dispatch_rule[] = "ct state new ip daddr vmap @vips";

/*
 * While the agent restarts, nothing listens on the resolver's port. A client that gets "port
 * unreachable" fails the lookup at once; one that gets no reply sends its query again.
 */
static const char silence_resolver[] = "ip saddr 127.0.0.11 icmp type destination-unreachable drop";

/** The commands work regardless of the sandbox's previous rules for the service. */
static void add_service(const struct lb *lb, const struct service *s, struct sw_buf *out)
{
	struct sw_id_text net = sw_id(lb->network_id), id = sw_id(s->id);

	sw_buf_addf(out,
		    "add chain ip lb_%s s_%s\n"
		    "flush chain ip lb_%s s_%s\n",
		    net.s, id.s, net.s, id.s);
	if (!s->removed)
		add_backends(lb, s, out);
	sw_buf_addf(out, "add element ip lb_%s vips { %s : jump s_%s }\n", net.s, ip_text(s->vip).s,
		    id.s);
	if (s->removed)
		sw_buf_addf(out,
			    "delete element ip lb_%s vips { %s }\n"
			    "delete chain ip lb_%s s_%s\n",
			    net.s, ip_text(s->vip).s, net.s, id.s);
}

void lb_append_commands(const struct lb *lb, uint64_t since, struct sw_buf *out)
{
	struct omap_iter it = omap_begin(&lb->services);
	struct sw_id_text net = sw_id(lb->network_id);

	if (since == 0 || since < lb->forgotten) {
		since = 0;
		sw_buf_addf(out,
			    "table ip lb_%s\ndelete table ip lb_%s\n"
			    "table ip lb_%s {\n"
			    "map vips { type ipv4_addr : verdict; }\n"
			    "chain out { type nat hook output priority -100;\n"
			    "%s\n}\n"
			    "chain resolver { type filter hook output priority 0;\n"
			    "%s\n}\n}\n",
			    net.s, net.s, net.s, dispatch_rule, silence_resolver);
	}
	/* Removals come first, because a new service may reuse the virtual address. */
	for (const struct service *s; since != 0 && (s = omap_next(&it)) != NULL;)
		if (s->state > since && s->removed)
			add_service(lb, s, out);
	it = omap_begin(&lb->services);
	for (const struct service *s; (s = omap_next(&it)) != NULL;)
		if (s->state > since && !s->removed)
			add_service(lb, s, out);
}

void lb_flows(const struct lb *lb, uint64_t since, struct lb_flow **flows, size_t *n, size_t *cap)
{
	for (size_t i = 0; since != 0 && i < lb->n_log; i++) {
		if (lb->log[i].state <= since)
			continue;
		sw_grow(*flows, *cap, *n + 1);
		(*flows)[(*n)++] = lb->log[i].flow;
	}
}
