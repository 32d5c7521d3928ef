/*
 * The control API's method table, which says who may call each method. Every method is open to
 * operators and to the root user on the manager's own host (RPC_ROLE_LOCAL). A few are also open to
 * managers and to read-only users (viewers).
 */
#include "manager/control/internal.h"

#include "proto/methods.h"

#define OPERATOR_ROLES (RPC_ROLE_OPERATOR | RPC_ROLE_LOCAL)

/*
 * CONTROL_WRITES and CONTROL_READS (proto/methods.h) expand the macro X once for each method. The
 * arguments are the method's name, the same name in snake case, and how the call is routed to the
 * leader.
 */
#define X(name, snake_name, routing_) \
	static void on_##snake_name(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
CONTROL_WRITES(X)
#undef X

/* The index of each write method in control_methods, which lists the write methods first. */
enum {
#define X(name, snake_name, routing_) WRITE_##snake_name,
	CONTROL_WRITES(X)
#undef X
};

enum {
#define X(name, snake_name, routing_) READ_##snake_name,
	CONTROL_READS(X)
#undef X
};

/*
 * Not every read is harmless (a backup contains all secrets), so viewers and managers may call only
 * the read methods that are listed here.
 */
#define READ_BIT(snake_name) (1 << READ_##snake_name)
enum {
	VIEWER_READS = READ_BIT(cluster_get) | READ_BIT(list) | READ_BIT(watch) |
		       READ_BIT(overview) | READ_BIT(explain) | READ_BIT(quorum) |
		       READ_BIT(service_logs) | READ_BIT(http_list) | READ_BIT(volume_status) |
		       READ_BIT(image_resolve) | READ_BIT(data_list),
	MANAGER_READS = READ_BIT(quorum),
};
#define READ_ROLES(snake_name)                                                          \
	(OPERATOR_ROLES | (READ_BIT(snake_name) & VIEWER_READS ? RPC_ROLE_VIEWER : 0) | \
	 (READ_BIT(snake_name) & MANAGER_READS ? RPC_ROLE_MANAGER : 0))

/* A viewer may make only a dry run of these (viewer.c). */
#define WRITE_ROLES(snake_name)                                                                 \
	(OPERATOR_ROLES |                                                                       \
	 (WRITE_##snake_name == WRITE_stack_apply || WRITE_##snake_name == WRITE_stack_rollback \
		  ? RPC_ROLE_VIEWER                                                             \
		  : 0))

/* Like writes, most reads are routed to the leader, so that operators see their own writes. */
const struct rpc_method control_methods[] = {
#define X(name, snake_name, routing_)                                                  \
	[WRITE_##snake_name] = {RPC_Control_##name, WRITE_ROLES(snake_name), routing_, \
				on_##snake_name},
	CONTROL_WRITES(X)
#undef X
#define X(name, snake_name, routing_) \
	{RPC_Control_##name, READ_ROLES(snake_name), routing_, ctl_on_##snake_name},
		CONTROL_READS(X)
#undef X
			{0},
};

#define X(name, snake_name, routing_)                                                           \
	static void on_##snake_name(struct rpc_stream *s, const ProtobufCMessage *m, void *arg) \
	{                                                                                       \
		static const struct ctl_write_method method = {                                 \
			&control_methods[WRITE_##snake_name], ctl_tx_for_##snake_name};         \
                                                                                                \
		ctl_start_write(arg, s, m, &method);                                            \
	}
CONTROL_WRITES(X)
#undef X
