/**
 * Opens other programs' firewalls to the traffic that we forward, and to the HTTP proxy's ports. A
 * firewall configured by ufw, dockerd or an administrator often drops all traffic that it doesn't
 * explicitly permit. A packet must be accepted by every chain on its hook, so accepting it in our
 * own table is not enough: we have to add a rule to the other programs' chains. This module only
 * generates the nft and iptables commands; it does no I/O.
 *
 * If a chain drops packets by default (through its policy or a catch-all rule), we add one rule,
 * which jumps to our own chain. That rule goes after the administrator's specific rules. Whatever
 * the administrator explicitly forbids therefore stays forbidden.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "overlay/model/plan.h"

/** The chains and rules that have been read from the host. */
struct firewall;

struct firewall *firewall_new(void);
void firewall_free(struct firewall *f);

/** Parses the output of `nft -j list chains` or `nft -j list table`, and adds it to `f`. */
int firewall_read_nft(struct firewall *f, const char *json, struct sw_error *err) SW_MUST_CHECK;
/** Parses the output of `iptables -S`, and adds it to `f`. `family` is "ip" or "ip6". */
void firewall_read_iptables(struct firewall *f, const char *family, const char *listing);

enum firewall_hook { FIREWALL_NO_HOOK, FIREWALL_FORWARD, FIREWALL_INPUT };
enum { FIREWALL_PORTS_MAX = 2 };

struct firewall_table {
	char family[8];
	char *name; /* valid until the firewall is freed */
};
/**
 * Iterates over the tables that have a chain on `hook`, and returns false when there are no more.
 * *cursor must initially be 0.
 */
bool firewall_next_table(const struct firewall *f, enum firewall_hook hook, size_t *cursor,
			 struct firewall_table *ret);
bool firewall_has_chain(const struct firewall *f, const struct firewall_table *table,
			const char *name);

/** The desired state of our chain for one hook: its name, and the traffic that it accepts. */
struct firewall_config {
	enum firewall_hook hook;
	uint16_t tcp_ports[FIREWALL_PORTS_MAX]; /* for FIREWALL_INPUT */
	size_t n_tcp_ports;
	/* The host interface that leads to our routing namespace, which is called the gate. */
	const char *interface_to_gate;
	const char *chain_name; /* name of our chain */
	/*
	 * Bridges that lead to other programs' containers. Our containers may reach those
	 * containers only through their published ports.
	 */
	char *const *foreign_bridges; /* NULL-terminated; may be NULL */
	bool remove_all;              /* remove our chain and all jumps to it */
};

/**
 * Returns the name of our chain, given the prefix of the agent's interface names. The caller frees
 * the result.
 */
char *firewall_chain_name(const char *interface_prefix, enum firewall_hook hook);
/**
 * Finds other programs' container bridges among the interfaces in `host`, and returns their names
 * for use as `foreign_bridges`. The caller frees the list.
 */
char **firewall_foreign_bridges(const struct netns_state *host);

/** Appends the nft commands, if any, that are needed to reach the desired state. */
void firewall_append_nft_commands(const struct firewall *f, const struct firewall_config *config,
				  struct sw_buf *out);
/** Like firewall_append_nft_commands, but writes input for `iptables-restore --noflush`. */
void firewall_append_iptables_commands(const struct firewall *f,
				       const struct firewall_config *config, struct sw_buf *out);
/**
 * Lists the chains that would drop our traffic without our rule, in the form "ip filter FORWARD".
 * The caller frees the list.
 */
char **firewall_list_blocking_chains(const struct firewall *f,
				     const struct firewall_config *config);
/**
 * Whether an input chain drops our traffic and gets no rule from us, because that rule would have
 * to precede some of the administrator's. This is the case with firewalld's zones.
 */
bool firewall_has_no_place_for_jump(const struct firewall *f, const struct firewall_config *config);
/**
 * Names a chain that may keep clients from Docker's published ports, but not from ours. Returns
 * NULL if there is none. `f` must have all the host's rules. The caller frees the result.
 */
char *firewall_find_docker_filter(const struct firewall *f);
