/** Detects when other programs change nftables or iptables rules. */
#pragma once

#include <stdint.h>

/**
 * Opens a socket for rules_generation in the thread's namespace. Returns -1 if that fails. Closing
 * the socket can be slow, because the kernel first completes pending rule deletions in that
 * namespace.
 */
int rules_open_socket(void);
/**
 * Returns the kernel's count of the rule changes that any program has made in the socket's
 * namespace, or 0 if it is not available. See NFT_MSG_GETGEN in linux/netfilter/nf_tables.h.
 */
uint32_t rules_generation(int fd);
/**
 * iptables-legacy has no generation counter, so this returns a value that changes with the number
 * of its rules. Call it only if this namespace already has such rules, because the query would
 * otherwise create the legacy tables.
 */
uint32_t rules_iptables_fingerprint(void);
