/** Checks the kernel's networking features before this host becomes a node. */
#pragma once

/**
 * `ret_dropping` receives the nftables chains that drop forwarded packets unless a rule accepts
 * them. `ret_missing_features` receives the required features that this kernel lacks, each with an
 * error message. The caller frees both lists, which may be NULL. Call this on a short-lived thread
 * that has its own file descriptor table, because the thread is left in a temporary namespace,
 * which is destroyed when it exits.
 */
void net_check_kernel(char ***ret_dropping, char ***ret_missing_features);
