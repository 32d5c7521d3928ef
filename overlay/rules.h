/** Detects when other programs change nftables or iptables rules. */
#pragma once

#include <stdint.h>

/**
 * Opens a socket in the calling thread's network namespace, for use with rules_read_nft_generation.
 * Returns -1 if that fails. Closing the socket can be slow, because the kernel first completes
 * pending rule deletions in that namespace.
 */
int rules_open_socket(void);
/**
 * Returns the nftables generation, which is the kernel's count of rule changes in the socket's
 * namespace. Returns 0 if the count is not available. See NFT_MSG_GETGEN in
 * linux/netfilter/nf_tables.h.
 */
uint32_t rules_read_nft_generation(int fd);
/**
 * iptables-legacy has no generation counter, so this function returns a value that changes when
 * iptables-legacy rules are added or removed. Call it only if the thread's namespace already has
 * such rules, because the query creates the legacy tables if they don't exist.
 */
uint32_t rules_iptables_fingerprint(void);
