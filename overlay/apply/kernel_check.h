/** Checks the kernel's networking features before this host becomes a node. */
#pragma once

#include "base/error.h"

#define NET_FEATURE_EGRESS_HOOK "nf_tables with egress hooks (Linux 5.16)"

/**
 * Lists the host's nftables chains that need our rule for forwarded traffic, and would take it. The
 * caller frees the list; an empty one is NULL. `ret_problem` says what to do about the chains that
 * would refuse the rule. Its code is 0 if there are none. Changes nothing.
 */
char **net_check_firewall(const char *name_prefix, const char *interface_to_gate,
			  struct sw_error *ret_problem);
/** Reads the host's rules, and sets *ret to the result of firewall_find_docker_filter. Blocks. */
int net_find_docker_filter(char **ret, struct sw_error *err) SW_MUST_CHECK;

/**
 * Tests the networking features that a node needs, and lists those that this kernel lacks, each
 * with an error message. The caller frees the list; an empty one is NULL.
 *
 * This function moves the calling thread into a temporary network namespace, which is destroyed
 * when the thread exits. Call it on a short-lived thread.
 */
void net_check_kernel(char ***ret_missing_features);
