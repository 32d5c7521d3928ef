/**
 * The state of an applier, a thread that executes orders (struct sync_order) to change the kernel's
 * network state. Private to sync*.c and applier.c.
 */
#pragma once

#include "overlay/rtnetlink.h"
#include "overlay/sync.h"

struct netns {               /* an open network namespace */
	uint64_t network_id; /* 0 for the host, the gate and sandboxes */
	int fd;
	bool created; /* it has just been created, so it is empty */
	struct rtnetlink *rtnl;
	struct plan_state state;
};

struct sync_worker;

/** sync_gate.c: creates or repairs the gate and its links. */
int apply_gate(struct sync_worker *w, struct sync_order *order, struct sw_error *err) SW_MUST_CHECK;
/** Loads the rules for published ports. Call it after the sandboxes have been created. */
int apply_gate_ports(struct sync_worker *w, struct sync_order *order,
		     struct sw_error *err) SW_MUST_CHECK;
/**
 * sync_nat.c: loads the host's tables if they are out of date or another program has changed them.
 */
int apply_nat(struct sync_worker *w, struct sync_order *order, struct sw_error *err) SW_MUST_CHECK;
int tear_down_nat(struct sync_worker *w, const struct sync_order *order,
		  struct sw_error *err) SW_MUST_CHECK;
void sync_worker_fini_nat(struct sync_worker *w);
/**
 * sync_firewall.c: adds rules to other programs' firewalls to let our traffic through, or removes
 * those rules if `remove_all` is set. Call it after apply_nat.
 */
int apply_firewall(struct sync_worker *w, struct sync_order *order, bool remove_all,
		   struct sw_error *err) SW_MUST_CHECK;
struct nft_ctx;
/** Lists the forward chains in this thread's namespace that drop packets by default. */
char **list_default_deny_chains(struct nft_ctx *nft);
/** sync_wireguard.c: creates the WireGuard interface if necessary, and configures it. */
int apply_wireguard(struct sync_worker *w, const struct plan_host *h,
		    const struct sync_wireguard *wireguard, struct sw_error *err) SW_MUST_CHECK;
void tear_down_wireguard(struct sync_worker *w, const struct plan_host *h);
int tear_down_gate(struct sync_worker *w, const struct sync_order *order,
		   struct sw_error *err) SW_MUST_CHECK;

/* sync.c */
/**
 * Whether the order failed to create the sandbox. A failed repair does not count, because that
 * sandbox is still in use.
 */
bool sandbox_creation_failed(const struct sync_order *order, uint64_t task_id);
void netns_fini(struct netns *netns);
/**
 * Reads the namespace's current state into `netns->state`. The cost grows with the number of
 * interfaces.
 */
int netns_load(struct netns *netns, struct sw_error *err) SW_MUST_CHECK;
/** Whether to create a missing namespace, and whether to enable IPv6 in it. */
enum netns_mode { NETNS_FIND, NETNS_CREATE, NETNS_CREATE_IPV6 };
int netns_open(struct sync_worker *w, struct netns *netns, const char *path, enum netns_mode mode,
	       struct sw_error *err) SW_MUST_CHECK;
/**
 * Executes each step in the namespace `bridge` or `sandbox`, depending on the step's `side`. VXLAN
 * devices are created through the host's netlink socket.
 */
int execute_plan(struct sync_worker *w, struct netns *bridge, struct netns *sandbox,
		 const struct plan *p, struct sw_error *err) SW_MUST_CHECK;

/**
 * Whether the namespace's rules_generation is still `generation`. Also returns true if either value
 * is unknown (0).
 */
bool rules_unchanged(struct sync_worker *w, struct sync_close_list *to_close, int ns_fd,
		     uint32_t generation);
/**
 * The kernel's count of rule changes in the thread's namespace. The socket that this opens is added
 * to `to_close`. If `to_close` is NULL, the socket is closed at once, which is slow if rules were
 * recently deleted in the namespace.
 */
uint32_t current_rules_generation(struct sync_close_list *to_close);
/**
 * Runs nftables commands in the thread's current namespace, and adds the socket that was used to
 * `to_close`.
 */
int run_nft(struct sync_close_list *to_close, const char *commands,
	    struct sw_error *err) SW_MUST_CHECK;

enum { CACHED_NAMESPACES_MAX = 32 }; /* each namespace uses two file descriptors */

/** What an applier thread keeps between orders. */
struct sync_worker {
	int home_fd; /* descriptor of the host's namespace */
	struct netns host;
	struct netns gate; /* opened when first needed */
	struct netns namespaces
		[CACHED_NAMESPACES_MAX]; /* networks' namespaces; closed after each order */
	size_t n_namespaces;
	struct nft_ctx *nft;
	uint64_t wireguard_digest; /* digest of the WireGuard settings; 0 = none yet */
	/*
	 * The commands that we last loaded into the host's tables (nat_append_base_tables, nat_append_ports),
	 * and nftables' listing of the tables afterwards; NULL = not known.
	 */
	char *nat_base, *nat_ports, *nat_listing;
	bool no_udp_ports; /* the current rules publish no UDP port */
};

int sync_worker_init(struct sync_worker *w, struct sw_error *err) SW_MUST_CHECK;
void sync_worker_fini(struct sync_worker *w);
/** Executes the order, and stores the results in it. */
void sync_run(struct sync_worker *w, struct sync_order *order);
