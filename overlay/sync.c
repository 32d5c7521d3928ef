#include "overlay/sync.h"

#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/flows.h"
#include "overlay/ns.h"
#include "overlay/rtnetlink.h"
#include "overlay/rules.h"
#include "overlay/sync_internal.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/netlink.h>
#include <netinet/in.h>
#include <nftables/libnftables.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

/*
 * Limits the sockets that wait to be closed, because libnftables needs a free descriptor below
 * 1,024 (applier.c).
 */
enum { DEFERRED_FD_MAX = 511 };
/* Removals are split into batches, because no interface can be created while one is running. */
enum { DROP_BATCH = 100 };

struct sync *sync_new(const char *run_dir, const char *prefix)
{
	struct sync *s = sw_new(struct sync);

	s->run_dir = run_dir;
	s->prefix = prefix;
	return s;
}

void sync_free(struct sync *s)
{
	for (size_t i = 0; i < s->n_nets; i++)
		free(s->nets[i].plan.peers);
	for (size_t i = 0; i < s->n_sandboxes; i++) {
		free(s->sandboxes[i].plan.ifs);
		free(s->sandboxes[i].path);
	}
	for (size_t i = 0; i < s->n_drops; i++)
		free(s->drops[i].path);
	for (size_t i = 0; i < s->n_lbs; i++) {
		free(s->lbs[i].path);
		free(s->lbs[i].text);
		free(s->lbs[i].flows);
		free(s->lbs[i].states);
	}
	free(s->lbs);
	for (size_t i = 0; i < s->to_close.n; i++)
		close(s->to_close.fds[i]);
	free(s->to_close.fds);
	free(s->host.peers);
	free(s->gate.text);
	free(s->gate.takeover);
	if (s->wireguard.text != NULL)
		explicit_bzero(s->wireguard.text, strlen(s->wireguard.text));
	free(s->wireguard.text);
	free(s->gate.flows);
	free(s->entries);
	free(s->nets);
	free(s->sandboxes);
	free(s->drops);
	free(s->ports);
	free(s);
}

char *sync_net_path(const char *run_dir, uint64_t network_id)
{
	return sw_asprintf("%s/netns/n-%s", run_dir, sw_id(network_id).s);
}

char *sync_gate_path(const char *run_dir)
{
	return sw_asprintf("%s/netns/gate", run_dir);
}

/* ---- one namespace ---- */

void netns_fini(struct netns *netns)
{
	rtnetlink_close(netns->rtnl);
	plan_state_fini(&netns->state);
	sw_close_p(&netns->fd);
	*netns = (struct netns){.fd = -1};
}

int netns_load(struct netns *netns, struct sw_error *err)
{
	plan_state_fini(&netns->state);
	return rtnetlink_read(netns->rtnl, &netns->state, err);
}

int netns_open(struct worker *w, struct netns *netns, const char *path, enum netns_mode mode,
	       struct sw_error *err)
{
	struct sw_error reason;
	int rc = ns_open(path, &netns->fd, &reason);

	netns->created = rc == SW_ENOTFOUND && mode != NETNS_FIND;
	if (netns->created)
		rc = ns_create(path, w->home, mode == NETNS_CREATE_IPV6, &netns->fd, &reason);
	if (rc < 0)
		return sw_fail(err, reason.code, "%s", reason.msg);
	rc = ns_enter(netns->fd, err);
	if (rc < 0)
		return rc;
	rc = rtnetlink_open(&netns->rtnl, err);
	ns_return(w->home);
	return rc;
}

int execute_plan(struct worker *w, struct netns *bridge, struct netns *sandbox,
		 const struct plan *p, struct sw_error *err)
{
	struct rtnetlink_namespaces namespaces = {bridge != NULL ? bridge->fd : -1,
						  sandbox != NULL ? sandbox->fd : -1};
	struct rtnetlink *last = NULL;
	int rc = 0;

	for (size_t i = 0; i < p->n && rc == 0; i++) {
		const struct plan_step *s = &p->steps[i];
		bool in_sandbox = s->where == PLAN_IN_SANDBOX || s->op == PLAN_ADD_VETH;
		struct rtnetlink *rtnl = s->op == PLAN_ADD_VXLAN ? w->host.rtnl
					 : in_sandbox            ? sandbox->rtnl
								 : bridge->rtnl;

		if (last != NULL && rtnl != last)
			rc = rtnetlink_flush(last, err);
		if (rc == 0)
			rc = rtnetlink_add(rtnl, s, &namespaces, err);
		last = rtnl;
	}
	if (last != NULL) {
		int flushed = rtnetlink_flush(last, rc == 0 ? err : NULL);

		rc = rc == 0 ? flushed : rc;
	}
	return rc;
}

bool sandbox_creation_failed(const struct sync *s, uint64_t task_id)
{
	for (size_t i = 0; i < s->n_sandboxes; i++)
		if (s->sandboxes[i].plan.task_id == task_id)
			return s->sandboxes[i].probe && s->sandboxes[i].err.code != 0;
	return false;
}

/* ---- networks ---- */

static struct netns *find_namespace(struct worker *w, uint64_t id)
{
	if (id == 0)
		return &w->gate;
	for (size_t i = 0; i < w->n_namespaces; i++)
		if (w->namespaces[i].id == id)
			return &w->namespaces[i];
	return NULL;
}

static void close_namespaces(struct worker *w)
{
	for (size_t i = 0; i < w->n_namespaces; i++)
		netns_fini(&w->namespaces[i]);
	w->n_namespaces = 0;
}

/** Returns a network's namespace. The pointer is valid until the next call. */
static struct netns *get_namespace(struct worker *w, const struct sync *s, uint64_t id,
				   enum netns_mode mode, struct sw_error *err)
{
	struct netns *netns = find_namespace(w, id), opened = {.fd = -1, .id = id};
	sw_autofree char *path = NULL;

	if (netns != NULL)
		return netns;
	path = sync_net_path(s->run_dir, id);
	if (netns_open(w, &opened, path, mode, err) < 0) {
		netns_fini(&opened);
		return NULL;
	}
	if (w->n_namespaces == SW_COUNT(w->namespaces))
		close_namespaces(w);
	w->namespaces[w->n_namespaces] = opened;
	return &w->namespaces[w->n_namespaces++];
}

static int apply_network(struct worker *w, const struct sync *s, const struct plan_net *want,
			 struct sw_error *err)
{
	struct netns *netns = get_namespace(w, s, want->id, NETNS_CREATE, err);
	struct plan plan = {0};
	int rc = 0;

	if (netns == NULL)
		return SW_EIO;
	if (!netns->created)
		rc = netns_load(netns, err);
	if (rc < 0)
		return rc;
	plan_net_diff(want, &netns->state, &plan);
	rc = execute_plan(w, netns, NULL, &plan, err);
	plan_fini(&plan);
	return rc;
}

/* ---- sandboxes ---- */

static int open_resolver_socket(struct worker *w, int ns, int *ret_fd, struct sw_error *err)
{
	struct sockaddr_in address = {.sin_family = AF_INET,
				      .sin_port = htons(53),
				      .sin_addr.s_addr = htonl(INADDR_LOOPBACK + 10)};
	sw_autoclose int fd = -1;
	int saved_errno = 0, rc;

	rc = ns_enter(ns, err);
	if (rc < 0)
		return rc;
	fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		saved_errno = errno;
	ns_return(w->home);
	if (fd < 0)
		return sw_fail_sys(err, saved_errno, "open the resolver's socket");
	if (bind(fd, (struct sockaddr *)&address, sizeof address) < 0)
		return sw_fail_sys(err, errno, "bind 127.0.0.11:53 in the sandbox");
	*ret_fd = take_fd(&fd);
	return 0;
}

/** Reads the state of an interface's outer end and of its bridge. */
static int find_outer(const struct netns *bridge_ns, const struct plan_if *interface,
		      struct plan_state *ret, struct sw_error *err)
{
	int rc = rtnetlink_find(bridge_ns->rtnl, interface->bridge, ret, err);

	return rc == 0 ? rtnetlink_find(bridge_ns->rtnl, interface->outer, ret, err) : rc;
}

/** Adds a branch to the gate's bridge. One is needed for every 900 sandboxes. */
static int create_branch(struct worker *w, const struct plan_host *h, const char *name,
			 struct sw_error *err)
{
	static const struct plan_state empty_state;
	struct plan p = {0};
	int rc;

	plan_branch_diff(h, name, &empty_state, &p);
	rc = execute_plan(w, &w->gate, &w->gate, &p, err);
	plan_fini(&p);
	return rc;
}

static int apply_interfaces(struct worker *w, const struct sync *s, const struct plan_sandbox *want,
			    struct netns *sandbox, struct sw_error *err)
{
	struct plan sandbox_steps = {0};
	bool changed = false;
	int rc = 0;

	for (size_t i = 0; i < want->n_ifs && rc == 0; i++) {
		uint64_t id = want->ifs[i].network_id;
		struct netns *bridge_ns = get_namespace(w, s, id, NETNS_FIND, err);
		struct plan_state outer = {0};
		struct plan p = {0};

		if (bridge_ns == NULL)
			return SW_EIO;
		rc = find_outer(bridge_ns, &want->ifs[i], &outer, err);
		if (rc == 0 && id == 0 && plan_find_link(&outer, want->ifs[i].bridge) == NULL) {
			rc = create_branch(w, &s->host, want->ifs[i].bridge, err);
			if (rc == 0)
				rc = find_outer(bridge_ns, &want->ifs[i], &outer, err);
		}
		if (rc == 0) {
			plan_if_diff(want, i, &sandbox->state, &outer, &p);
			rc = execute_plan(w, bridge_ns, sandbox, &p, err);
		}
		changed = changed || p.n > 0;
		plan_fini(&p);
		plan_state_fini(&outer);
	}
	if (rc == 0 && changed && !sandbox->created)
		rc = netns_load(sandbox, err);
	if (rc == 0)
		plan_sandbox_diff(want, &sandbox->state, &sandbox_steps);
	if (rc == 0)
		rc = execute_plan(w, NULL, sandbox, &sandbox_steps, err);
	plan_fini(&sandbox_steps);
	return rc;
}

/**
 * A high descriptor number means that many sockets are already waiting to be closed, in which case
 * `fd` is closed at once.
 */
static void defer_close(struct sync_close_list *to_close, int fd)
{
	if (fd > DEFERRED_FD_MAX) {
		close(fd);
		return;
	}
	sw_grow(to_close->fds, to_close->cap, to_close->n + 1);
	to_close->fds[to_close->n++] = fd;
}

uint32_t current_generation(struct sync_close_list *to_close)
{
	int fd = rules_open();
	uint32_t generation = rules_generation(fd);

	if (fd >= 0 && to_close != NULL)
		defer_close(to_close, fd);
	else
		sw_close_p(&fd);
	return generation;
}

bool has_generation(struct worker *w, struct sync_close_list *to_close, int ns, uint32_t generation)
{
	uint32_t current;

	if (generation == 0 || ns_enter(ns, NULL) < 0)
		return true;
	current = current_generation(to_close);
	ns_return(w->home);
	return current == 0 || current == generation;
}

static int apply_sandbox(struct worker *w, const struct sync *s, struct sync_sandbox *b,
			 struct sw_error *err)
{
	struct netns sandbox = {.fd = -1};
	int rc = 0;

	for (size_t i = 0; b->probe && i < s->n_ports && rc == 0; i++)
		if (s->ports[i].task_id == b->plan.task_id)
			rc = nat_probe(&s->ports[i], s->host.ipv6, err);
	if (rc == 0)
		rc = netns_open(w, &sandbox, b->path,
				b->plan.ipv6 ? NETNS_CREATE_IPV6 : NETNS_CREATE, err);
	if (rc == 0 && !sandbox.created)
		rc = netns_load(&sandbox, err);
	if (rc == 0)
		rc = apply_interfaces(w, s, &b->plan, &sandbox, err);
	if (rc == 0)
		b->rules_changed = !has_generation(w, NULL, sandbox.fd, b->rules);
	if (rc == 0 && b->want_dns)
		rc = open_resolver_socket(w, sandbox.fd, &b->udp, err);
	netns_fini(&sandbox);
	return rc;
}

/* ---- virtual addresses ---- */

static bool is_nft_socket(int fd)
{
	int domain = 0, protocol = 0;
	socklen_t domain_size = sizeof domain, protocol_size = sizeof protocol;

	return getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &domain_size) == 0 &&
	       domain == AF_NETLINK &&
	       getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &protocol_size) == 0 &&
	       protocol == NETLINK_NETFILTER;
}

/*
 * A libnftables context opens a socket in the current namespace but does not expose it. Closing the
 * socket takes 10 ms, so we keep a duplicate and close that later. The socket normally gets the
 * lowest free descriptor; if another thread took that number first, the socket is closed
 * synchronously.
 */
int run_nft(struct sync_close_list *to_close, const char *commands, struct sw_error *err)
{
	int lowest = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0), duplicate;
	struct nft_ctx *ctx;
	int rc;

	if (lowest >= 0)
		close(lowest);
	ctx = nft_ctx_new(NFT_CTX_DEFAULT);
	if (ctx == NULL)
		return sw_fail(err, SW_EIO, "libnftables can't be initialized");
	rc = nat_run(ctx, commands, NULL, err);
	duplicate = lowest >= 0 && is_nft_socket(lowest) ? fcntl(lowest, F_DUPFD_CLOEXEC, 0) : -1;
	nft_ctx_free(ctx);
	if (duplicate >= 0)
		defer_close(to_close, duplicate);
	return rc;
}

static int apply_balancer(struct worker *w, struct sync *s, struct sync_lb *lb,
			  struct sw_error *err)
{
	sw_autoclose int fd = -1;
	struct sw_error reason;
	int rc = ns_open(lb->path, &fd, &reason);

	if (rc < 0)
		return sw_fail(err, reason.code, "%s", reason.msg);
	rc = ns_enter(fd, err);
	if (rc < 0)
		return rc;
	rc = run_nft(&s->to_close, lb->text, err);
	lb->rules = current_generation(&s->to_close);
	ns_shorten_conntrack_timeouts();
	if (rc == 0)
		rc = flows_end(lb->flows, lb->n_flows, err);
	ns_return(w->home);
	return rc;
}

/* ---- removal ---- */

/**
 * Removes the namespace's interfaces first. A process still running in it would keep them alive,
 * and a VXLAN device would keep its VNI in use.
 */
static int drop_namespace(struct worker *w, const struct sync_drop *d, struct sw_error *err)
{
	struct netns netns = {.fd = -1};
	struct plan plan = {0};

	if (netns_open(w, &netns, d->path, NETNS_FIND, NULL) == 0 &&
	    netns_load(&netns, NULL) == 0) {
		for (size_t i = 0; i < netns.state.n_links; i++)
			if (netns.state.links[i].kind != PLAN_OTHER)
				plan_add_step(&plan, PLAN_MARK_LINK, PLAN_AT_BRIDGE,
					      netns.state.links[i].name);
		if (plan.n > 0)
			plan_add_step(&plan, PLAN_DEL_MARKED_LINKS, PLAN_AT_BRIDGE, NULL);
		if (execute_plan(w, &netns, NULL, &plan, err) < 0)
			err = NULL; /* keep the first error; the mount is removed anyway */
		plan_fini(&plan);
	}
	netns_fini(&netns);
	return ns_remove(d->path, err);
}

/**
 * Removes the sandboxes' egress interfaces, all at once. A sandbox's other interfaces are removed
 * with its namespace or with their network.
 */
static void drop_egress_links(struct worker *w, const struct sync *s)
{
	sw_autofree char *path = sync_gate_path(s->run_dir);
	struct netns gate = {.fd = -1};
	struct plan plan = {0};
	struct sw_error err;

	for (size_t i = 0; i < s->n_drops; i++) {
		if (!s->drops[i].sandbox || s->drops[i].number == 0)
			continue;
		plan_outer_name(plan_add_step(&plan, PLAN_MARK_LINK, PLAN_AT_BRIDGE, NULL)->name,
				s->prefix, s->drops[i].number);
		if (plan.n % DROP_BATCH == 0)
			plan_add_step(&plan, PLAN_DEL_MARKED_LINKS, PLAN_AT_BRIDGE, NULL);
	}
	if (plan.n > 0)
		plan_add_step(&plan, PLAN_DEL_MARKED_LINKS, PLAN_AT_BRIDGE, NULL);
	if (plan.n > 0 && netns_open(w, &gate, path, NETNS_FIND, NULL) == 0 &&
	    execute_plan(w, &gate, NULL, &plan, &err) < 0)
		sw_warn("egress interfaces not removed in one batch",
			SW_ERR(&err)); /* on failure, they are removed one by one */
	netns_fini(&gate);
	plan_fini(&plan);
}

static void tear_down(struct worker *w, struct sync *s, struct sw_error *err)
{
	tear_down_wireguard(w, &s->host);
	if (tear_down_gate(w, s, err) == 0 && tear_down_nat(w, s, err) == 0 &&
	    apply_firewall(w, s, true, err) == 0)
		err->code = 0;
}

static void drop_namespaces(struct worker *w, struct sync *s, bool sandboxes)
{
	for (size_t i = 0; i < s->n_drops; i++)
		if (s->drops[i].sandbox == sandboxes &&
		    drop_namespace(w, &s->drops[i], &s->err) < 0)
			continue; /* s->err has the error; removal is retried after a restart */
}

/* Removes networks first, because a network with the same VNI may be waiting to be created. */
static void clean_up(struct worker *w, struct sync *s)
{
	drop_namespaces(w, s, false); /* networks */
	drop_egress_links(w, s);
	drop_namespaces(w, s, true); /* sandboxes */
	for (size_t i = 0; i < s->to_close.n; i++)
		close(s->to_close.fds[i]);
	s->to_close.n = 0;
}

void sync_run(struct worker *w, struct sync *s)
{
	for (size_t i = 0; i < s->n_sandboxes; i++)
		s->sandboxes[i].udp = -1;
	if (s->cleanup || s->teardown) {
		clean_up(w, s);
		if (s->teardown)
			tear_down(w, s, &s->err);
		return;
	}
	if ((s->verify || w->gate.fd < 0) && apply_gate(w, s, &s->err) < 0)
		sw_wrap(&s->err, "the egress network");
	if (s->wireguard.want && apply_wireguard(w, &s->host, &s->wireguard, &s->wireguard.err) < 0)
		sw_wrap(&s->wireguard.err, "encryption");
	for (size_t i = 0; i < s->n_nets; i++)
		if (s->nets[i].encrypted && s->wireguard.err.code != 0)
			/* never fall back to an unencrypted network */
			s->nets[i].err = s->wireguard.err;
		else if (apply_network(w, s, &s->nets[i].plan, &s->nets[i].err) < 0)
			sw_wrap(&s->nets[i].err, "network %s", sw_id(s->nets[i].plan.id).s);
	for (size_t i = 0; i < s->n_sandboxes; i++) {
		struct sync_sandbox *sandbox = &s->sandboxes[i];

		if (apply_sandbox(w, s, sandbox, &sandbox->err) < 0)
			sw_wrap(&sandbox->err, "sandbox of task %s",
				sw_id(sandbox->plan.task_id).s);
	}
	for (size_t i = 0; i < s->n_lbs; i++) {
		struct sync_lb *lb = &s->lbs[i];

		if (!sandbox_creation_failed(s, lb->task_id) &&
		    apply_balancer(w, s, lb, &lb->err) < 0)
			sw_wrap(&lb->err, "virtual addresses of task %s", sw_id(lb->task_id).s);
	}
	if (s->gate.text != NULL && apply_gate_ports(w, s, &s->gate.err) < 0)
		sw_wrap(&s->gate.err, "published ports in the gate");
	if (apply_nat(w, s, &s->err) < 0)
		sw_wrap(&s->err, "published ports");
	else if (s->verify) /* net_firewall_error reports a failure */
		(void)!apply_firewall(w, s, false, &s->firewall);
	close_namespaces(w);
}

int worker_init(struct worker *w, struct sw_error *err)
{
	*w = (struct worker){.host.fd = -1, .gate.fd = -1};
	w->home = ns_self();
	if (w->home < 0)
		return sw_fail_sys(err, errno, "open this process's network namespace");
	w->host.fd = fcntl(w->home, F_DUPFD_CLOEXEC, 3);
	return rtnetlink_open(&w->host.rtnl, err);
}

void worker_fini(struct worker *w)
{
	netns_fini(&w->host);
	netns_fini(&w->gate);
	nat_fini(w);
	sw_close_p(&w->home);
}
