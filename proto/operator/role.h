/** The kinds of callers that a server tells apart. */
#pragma once

#include <stdbool.h>

/**
 * A peer's role. It is determined by the organizational unit (OU) in the peer's certificate; a peer
 * on a Unix socket has RPC_ROLE_LOCAL. The values are bits, so that rpc_method.roles can combine
 * them.
 */
enum rpc_role {
	RPC_ROLE_NONE = 1, /* no certificate: limited to the methods needed for joining */
	RPC_ROLE_WORKER = 2,
	RPC_ROLE_MANAGER = 4,
	RPC_ROLE_OPERATOR = 8,
	RPC_ROLE_LOCAL = 16,           /* root, or the server's own user, on a Unix socket */
	RPC_ROLE_VIEWER = 32,          /* a read-only operator */
	RPC_ROLE_PROJECT = 64,         /* an operator who is limited to some projects */
	RPC_ROLE_PROJECT_VIEWER = 128, /* the same, read-only */
};

/** Whether the role belongs to an operator (possibly a read-only one) rather than a node. */
static inline bool rpc_role_is_operator_or_viewer(enum rpc_role role)
{
	return (role & (RPC_ROLE_OPERATOR | RPC_ROLE_VIEWER | RPC_ROLE_PROJECT |
			RPC_ROLE_PROJECT_VIEWER)) != 0;
}
