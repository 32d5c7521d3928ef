/**
 * An agent's nftables tables on the host, one per address family. They masquerade egress traffic,
 * forward published ports and drop forbidden traffic. The *_text functions only append nftables
 * commands to `out`; nftables_run executes them. `prefix` is the agent's interface prefix, which is
 * part of the tables' names.
 */
#pragma once

#include "base/buf.h"
#include "overlay/gate.h"
#include "overlay/plan.h"
#include "proto/types.pb-c.h"

/** A port that one task publishes on this host only. */
struct nat_port {
	uint64_t task_id;
	Pb__Protocol protocol;
	uint16_t published, target;
	struct addr_bind binding;
	uint32_t address; /* the container's address in the egress subnet */
};

/**
 * nat_base_text recreates the tables without any ports. nat_ports_text replaces the ports in them:
 * `ports` are published by local tasks, and `ingress_ports` are published on every node. Run both
 * sets of commands in one transaction, or run only those of nat_ports_text. Either way the change
 * is atomic: a client sees either the old ports or the new ones.
 */
void nat_base_text(const char *prefix, const struct plan_host *host, struct sw_buf *out);
void nat_ports_text(const char *prefix, const struct plan_host *host, const struct nat_port *ports,
		    size_t n_ports, const struct gate_port *ingress_ports, size_t n_ingress,
		    struct sw_buf *out);
/** Replaces the set of subnets that other programs' containers use on this host. */
void nat_foreign_subnets_text(const char *prefix, const struct plan_state *host,
			      struct sw_buf *out);
/** Removes the table for address family `f`, if it exists. */
void nat_remove_table_text(const char *prefix, enum addr_family f, struct sw_buf *out);
struct nft_ctx;
/** Returns the rules as nftables prints them. The caller frees *ret. */
int nat_list_rules(struct nft_ctx *ctx, const char *prefix, bool ipv6, char **ret,
		   struct sw_error *err) SW_MUST_CHECK;

/**
 * Tries to bind the port in the thread's namespace. If the port is already in use, the error names
 * the port and the protocol.
 */
int nat_probe_port(const struct nat_port *p, bool ipv6, struct sw_error *err) SW_MUST_CHECK;

/**
 * Runs nftables commands in the thread's namespace. Unless `ret_output` is NULL, it receives their
 * output, which the caller frees.
 */
int nftables_run(struct nft_ctx *ctx, const char *commands, char **ret_output,
		 struct sw_error *err) SW_MUST_CHECK;
