/*
 * Implements gRPC's standard health service, grpc.health.v1:
 * https://github.com/grpc/grpc/blob/master/doc/health-checking.md
 */
#include "base/str.h"
#include "proto/health.pb-c.h"
#include "proto/rpc/internal.h"

#define SERVING         PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING
#define NOT_SERVING     PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING
#define SERVICE_UNKNOWN PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN

/*
 * The name "" means the whole server. Any other name must identify a service that has at least one
 * registered method.
 */
static bool is_known_service(const struct rpc_server *server, const char *service)
{
	size_t name_len = strlen(service);

	if (name_len == 0)
		return true;
	for (size_t i = 0; i < server->methods.n_entries; i++) {
		const char *path = server->methods.entries[i].key;

		if (strncmp(path + 1, service, name_len) == 0 && path[name_len + 1] == '/')
			return true;
	}
	return false;
}

static bool send_status(struct rpc_stream *s, Pb__HealthCheckResponse__ServingStatus status)
{
	Pb__HealthCheckResponse response = PB__HEALTH_CHECK_RESPONSE__INIT;

	response.status = status;
	return rpc_stream_send(s, &response.base);
}

static void handle_check(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__HealthCheckRequest *request = (const Pb__HealthCheckRequest *)m;
	Pb__HealthCheckResponse response = PB__HEALTH_CHECK_RESPONSE__INIT;
	const struct rpc_server *server = arg;
	struct sw_error err;

	if (!is_known_service(server, request->service)) {
		sw_fail(&err, SW_ENOTFOUND, "no such service: %.100s", request->service);
		rpc_stream_finish(s, &err);
		return;
	}
	response.status = server->serving ? SERVING : NOT_SERVING;
	rpc_stream_reply(s, &response.base);
}

static void watch_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)status, (void)arg;
	sw_list_remove(&s->health_watch_link);
}

static const struct rpc_stream_ops watch_ops = {.on_end = watch_on_end};

static void handle_watch(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__HealthCheckRequest *request = (const Pb__HealthCheckRequest *)m;
	struct rpc_server *server = arg;
	Pb__HealthCheckResponse__ServingStatus status = !is_known_service(server, request->service)
								? SERVICE_UNKNOWN
							: server->serving ? SERVING
									  : NOT_SERVING;

	rpc_stream_set_ops(s, &watch_ops, server);
	/*
	 * A client that watches an unknown service needs no updates, because services are never
	 * added to a running server. Its stream stays open anyway, as the protocol requires.
	 */
	if (status != SERVICE_UNKNOWN)
		sw_list_append(&server->health_watchers, &s->health_watch_link);
	if (!send_status(s, status))
		rpc_stream_cancel(s);
}

void health_notify_watchers(struct rpc_server *server)
{
	sw_list_each_safe (l, &server->health_watchers) {
		struct rpc_stream *watcher = sw_list_entry(l, struct rpc_stream, health_watch_link);

		/* Drop a client that has let its queue fill up with unread updates. */
		if (!send_status(watcher, server->serving ? SERVING : NOT_SERVING))
			rpc_stream_cancel(watcher);
	}
}

void rpc_server_set_serving(struct rpc_server *server, bool serving)
{
	if (server->serving == serving)
		return;
	server->serving = serving;
	health_notify_watchers(server);
}

#define ALL_ROLES                                                                 \
	(RPC_ROLE_NONE | RPC_ROLE_WORKER | RPC_ROLE_MANAGER | RPC_ROLE_OPERATOR | \
	 RPC_ROLE_VIEWER | RPC_ROLE_PROJECT | RPC_ROLE_PROJECT_VIEWER | RPC_ROLE_LOCAL)

const struct rpc_method health_methods[] = {
	{
		.path = "/grpc.health.v1.Health/Check",
		.request_type = &pb__health_check_request__descriptor,
		.reply_type = &pb__health_check_response__descriptor,
		.kind = RPC_UNARY,
		.roles = ALL_ROLES,
		.handle = handle_check,
	},
	{
		.path = "/grpc.health.v1.Health/Watch",
		.request_type = &pb__health_check_request__descriptor,
		.reply_type = &pb__health_check_response__descriptor,
		.kind = RPC_SERVER_STREAM,
		.roles = ALL_ROLES,
		.handle = handle_watch,
	},
	{0},
};
