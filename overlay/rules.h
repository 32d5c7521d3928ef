/** Detects when other programs change nftables or iptables rules. */
#pragma once

#include <stdint.h>

/**
 * Opens a socket for rules_generation in the thread's namespace. Returns -1 if that fails. Closing
 * the socket can be slow, because the kernel first completes pending rule deletions in that
 * namespace.
 */
int rules_open(void);
/**
 * The kernel's count of rule changes in the socket's namespace, by any program (NFT_MSG_GETGEN of
 * linux/netfilter/nf_tables.h), or 0 if it is not available.
 */
uint32_t rules_generation(int fd);
/**
 * Returns a value that changes with the number of iptables-legacy rules, which have no generation
 * counter. Call it only if this namespace has such rules, because the query creates their tables.
 */
uint32_t rules_iptables_fingerprint(void);
