/**
 * The definition of struct firewall. It is private to firewall_read.c, which parses the host's
 * rules, and firewall.c, which decides what to change.
 */
#pragma once

#include "overlay/gate/firewall.h"

#include <net/if.h>

enum verdict {
	VERDICT_NONE, /* no verdict, as in a rule that only counts or logs */
	VERDICT_ACCEPT,
	VERDICT_DENY,
	VERDICT_RETURN,
	VERDICT_JUMP,
	VERDICT_GOTO, /* a jump that does not return */
};

enum { RULE_PORT_RANGES_MAX = 16 };

struct port_range {
	uint16_t first, last;
};

struct rule {
	enum verdict verdict;
	/* The interfaces that the rule matches. An empty name matches any interface. */
	char in_interface[IF_NAMESIZE], out_interface[IF_NAMESIZE];
	struct port_range
		tcp_ports[RULE_PORT_RANGES_MAX]; /* the destination ports that it matches */
	size_t n_tcp_ports;                      /* 0 if it names none */
	bool has_other_matches; /* conditions other than the interfaces and ports */
	char *target;           /* the chain that the rule jumps to, or NULL */
	uint64_t handle;        /* the rule's nftables handle */
};

struct chain {
	char family[8];
	char *table, *name;
	enum firewall_hook hook;
	bool has_drop_policy;
	struct rule *rules;
	size_t n_rules, cap_rules;
};

struct firewall {
	struct chain *chains;
	size_t n_chains, cap_chains;
};

/** Finds or adds a chain. The pointer is valid until another chain is added. */
struct chain *firewall_ensure_chain(struct firewall *f, const char *family, const char *table,
				    const char *name);
struct rule *firewall_add_rule(struct chain *c);
