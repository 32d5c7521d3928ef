/* The method table of the operator's API: who may call what. */
#include "manager/control/internal.h"

#include "proto/methods.h"

#define OPERATOR (RPC_ROLE_OPERATOR | RPC_ROLE_LOCAL)

#define X(name, lower, in_, out_, kind_, lead_) \
	static void on_##lower(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
CONTROL_WRITES(X)
#undef X

/* Writes come first in control_methods, so these values are indexes into it. */
enum {
#define X(name, lower, in_, out_, kind_, lead_) WRITE_##lower,
	CONTROL_WRITES(X)
#undef X
};

enum {
#define X(name, lower, in_, out_, kind_, lead_) READ_##lower,
	CONTROL_READS(X)
#undef X
};

/*
 * Not every read is harmless (a backup contains all secrets), so those open to non-operators are
 * listed explicitly.
 */
#define BIT(lower) (1 << READ_##lower)
enum {
	FOR_VIEWERS = BIT(cluster_get) | BIT(list) | BIT(watch) | BIT(overview) | BIT(explain) |
		      BIT(quorum) | BIT(service_logs),
	FOR_MANAGERS = BIT(quorum),
};
#define READERS(lower)                                                 \
	(OPERATOR | (BIT(lower) & FOR_VIEWERS ? RPC_ROLE_VIEWER : 0) | \
	 (BIT(lower) & FOR_MANAGERS ? RPC_ROLE_MANAGER : 0))

/* Reads go to the leader too, so that operators see their own writes. */
const struct rpc_method control_methods[] = {
#define X(name, lower, in_, out_, kind_, lead_)       \
	[WRITE_##lower] = {CONTROL_PATH #name,        \
			   &pb__##in_##__descriptor,  \
			   &pb__##out_##__descriptor, \
			   kind_,                     \
			   OPERATOR,                  \
			   lead_,                     \
			   on_##lower},
	CONTROL_WRITES(X)
#undef X
#define X(name, lower, in_, out_, kind_, lead_) \
	{CONTROL_PATH #name,                    \
	 &pb__##in_##__descriptor,              \
	 &pb__##out_##__descriptor,             \
	 kind_,                                 \
	 READERS(lower),                        \
	 lead_,                                 \
	 ctl_on_##lower},
		CONTROL_READS(X)
#undef X
			{0},
};

#define X(name, lower, in_, out_, kind_, lead_)                                            \
	static void on_##lower(struct rpc_stream *s, const ProtobufCMessage *m, void *arg) \
	{                                                                                  \
		static const struct ctl_write w = {&control_methods[WRITE_##lower],        \
						   ctl_build_##lower};                     \
                                                                                           \
		ctl_write_start(arg, s, m, &w);                                            \
	}
CONTROL_WRITES(X)
#undef X
