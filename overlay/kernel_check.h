/** Checks the kernel's networking features before this host becomes a node. */
#pragma once

/**
 * Tries out the networking features that a node needs. `ret_default_deny_chains` receives the
 * host's nftables chains that drop forwarded packets unless a rule accepts them.
 * `ret_missing_features` receives the required features that this kernel lacks, each with an error
 * message. The caller frees both lists. An empty list is returned as NULL. Call this function on a
 * short-lived thread with its own file descriptor table. The thread is left in a temporary network
 * namespace, which is destroyed when the thread exits.
 */
void net_check_kernel(char ***ret_default_deny_chains, char ***ret_missing_features);
