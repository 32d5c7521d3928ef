/* The table of RPC methods, generated from the lists in cli/client/methods.h. */
#include "cli/client/methods.h"

#include "proto/adopt.pb-c.h"
#include "proto/control.pb-c.h"
#include "proto/local.pb-c.h"
#include "proto/project.pb-c.h"
#include "proto/saved_cluster.pb-c.h"

const struct rpc_method cli_methods[METHOD_COUNT] = {
#define X(name, snake_name, routing_, callers) \
	[METHOD_##name] = {RPC_Control_##name, .routing = (routing_)},
	CONTROL_METHODS(X)
#undef X
#define X(name) [METHOD_##name] = {RPC_Local_##name},
		LOCAL_METHODS(X)
#undef X
};
