/*
 * The gRPC server. It listens, accepts connections, and dispatches calls to their handlers. Its
 * deferred work runs at the end of each loop iteration, in a scheduler called the reactor
 * (reactor.c).
 */
#include "base/assert.h"
#include "base/listen.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "proto/rpc/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BACKLOG = 4096, MAX_CONNECTIONS = 4096, LEADER_WAIT_MS = 5000 };

/*
 * A batch must be large. When thousands of nodes reconnect, the kernel's backlog hands out the oldest
 * first, whereas the newest have the best chance to finish their handshake in time. A flood from one
 * address deserves less of the loop's time, so each of its connections counts many times.
 */
enum { ACCEPTS_PER_RUN = 512, FLOOD_WEIGHT = 16 };

struct listener {
	struct sw_list link;
	struct rpc_server *server;
	struct rpc_tls *tls;    /* NULL for a Unix socket */
	char *path;             /* path of the Unix socket, which is removed on close */
	unsigned n_accepted;    /* in this loop iteration, weighted */
	bool client_is_waiting; /* libuv won't report another client until we accept this one */
	union {
		uv_handle_t handle;
		uv_stream_t stream;
		uv_tcp_t tcp;
		uv_pipe_t pipe;
	} uv;
};

static void listener_begin_batch(struct listener *l);

/* ---- Lifecycle ---- */

static void register_methods(struct rpc_server *s, const struct rpc_method *m, void *arg)
{
	for (; m->path != NULL; m++) {
		struct method_entry *entry = sw_new(struct method_entry);

		SW_ASSERT(m->routing == RPC_NOT_ROUTED || m->kind == RPC_UNARY ||
			  m->kind == RPC_SERVER_STREAM);
		*entry = (struct method_entry){.method = m, .arg = arg};
		free(sw_strmap_set(&s->methods, m->path, entry));
	}
}

/*
 * Checks whether the connected peers are still authorized, if rpc_server_recheck_admission has been
 * called, and lets the listeners accept again. During shutdown, also closes the reactor once no
 * listeners, connections or streams are left.
 */
static void server_after_reactor_run(struct reactor *reactor)
{
	struct rpc_server *s = container_of(reactor, struct rpc_server, reactor);

	if (s->needs_admission_recheck)
		admission_recheck_now(s);
	sw_list_each (link, &s->listeners)
		listener_begin_batch(sw_list_entry(link, struct listener, link));
	if (!s->closing || s->reactor_closed || s->n_conns > 0 || reactor->n_streams > 0 ||
	    !sw_list_is_empty(&s->listeners))
		return;
	s->reactor_closed = true;
	sw_timer_close(&s->shutdown_grace_timer);
	sw_timer_close(&s->leader_poll_timer);
	sw_timer_close(&s->callers_timer);
	reactor_close(reactor);
}

static void server_on_grace_expired(struct sw_timer *t)
{
	struct rpc_server *s = container_of(t, struct rpc_server, shutdown_grace_timer);
	struct sw_error err;

	sw_fail(&err, SW_EUNAVAIL, "the server has shut down");
	sw_list_each_safe (l, &s->conns)
		conn_fail(sw_list_entry(l, struct conn, link), &err);
	reactor_wake(&s->reactor);
}

static void server_on_leader_poll(struct sw_timer *t)
{
	forwarding_recheck_leader(container_of(t, struct rpc_server, leader_poll_timer));
}

void rpc_server_leader_changed(struct rpc_server *s)
{
	if (!s->closing && !sw_list_is_empty(&s->forwarded_calls))
		sw_timer_set(&s->leader_poll_timer, 0);
}

struct rpc_server *rpc_server_new(uv_loop_t *loop, const struct rpc_server_options *o)
{
	struct rpc_server *s = sw_new(struct rpc_server);

	s->options = *o;
	s->leader_wait_ms = LEADER_WAIT_MS;
	if (s->options.max_message_bytes == 0)
		s->options.max_message_bytes = RPC_MAX_MESSAGE_BYTES;
	if (s->options.max_connections == 0)
		s->options.max_connections = MAX_CONNECTIONS;
	s->serving = true;
	sw_list_init(&s->conns);
	sw_list_init(&s->anonymous_conns);
	sw_list_init(&s->listeners);
	sw_list_init(&s->health_watchers);
	sw_list_init(&s->forwarded_calls);
	reactor_init(&s->reactor, loop, &s->refcount, server_after_reactor_run);
	sw_timer_init(&s->shutdown_grace_timer, loop, &s->refcount, server_on_grace_expired);
	sw_timer_init(&s->leader_poll_timer, loop, &s->refcount, server_on_leader_poll);
	callers_init(s);
	register_methods(s, health_methods, s);
	for (const struct rpc_method_table *t = o->tables; t != NULL && t->methods != NULL; t++)
		register_methods(s, t->methods, t->arg);
	s->options.tables = NULL;
	return s;
}

static void server_on_closed(struct sw_refcount *refcount)
{
	struct rpc_server *s = container_of(refcount, struct rpc_server, refcount);
	void (*cb)(void *) = s->close_cb;
	void *arg = s->close_arg;

	reactor_fini(&s->reactor);
	sw_strmap_fini(&s->methods, free);
	sw_strmap_fini(&s->calls_per_caller, NULL);
	callers_fini(s);
	free(s);
	if (cb != NULL)
		cb(arg);
}

static void listener_on_close(uv_handle_t *h)
{
	struct listener *l = h->data;
	struct rpc_server *s = l->server;

	sw_list_remove(&l->link);
	rpc_tls_unref(l->tls);
	free(l->path);
	free(l);
	reactor_wake(&s->reactor);
}

static void listener_close(struct listener *l)
{
	if (l->path != NULL)
		unlink(l->path);
	uv_close(&l->uv.handle, listener_on_close);
}

void rpc_server_close(struct rpc_server *s, uint64_t grace_ms, void (*cb)(void *), void *arg)
{
	SW_ASSERT(!s->closing);
	s->closing = true;
	s->close_cb = cb;
	s->close_arg = arg;
	rpc_server_set_serving(s, false);
	sw_list_each (entry, &s->listeners)
		listener_close(sw_list_entry(entry, struct listener, link));
	sw_list_each_safe (entry, &s->conns)
		conn_drain(sw_list_entry(entry, struct conn, link));
	/* End the health service's Watch calls, which would otherwise keep connections open. */
	sw_list_each_safe (entry, &s->health_watchers)
		rpc_stream_finish(sw_list_entry(entry, struct rpc_stream, health_watch_link), NULL);
	forwarding_abort_waiting_calls(s);
	sw_timer_set(&s->shutdown_grace_timer, grace_ms);
	sw_refcount_call_when_zero(&s->refcount, server_on_closed);
	reactor_wake(&s->reactor);
}

/* ---- Connections ---- */

static void server_on_conn_ready(struct conn *c)
{
	admission_on_handshake_done(c);
	if (c->server->closing && !c->refused)
		conn_drain(c);
}

static void server_on_conn_gone(struct conn *c, const struct sw_error *reason)
{
	(void)reason;
	admission_remove_anonymous_conn(c);
	callers_remove_conn(c);
}

static void server_on_conn_free(struct conn *c)
{
	c->server->n_conns--;
	reactor_wake(&c->server->reactor);
}

static const struct conn_ops conn_ops = {
	.on_ready = server_on_conn_ready,
	.on_gone = server_on_conn_gone,
	.on_free = server_on_conn_free,
};

struct conn *server_new_conn(struct rpc_server *s)
{
	struct conn *c = conn_new(&s->reactor, &conn_ops);

	c->server = s;
	c->max_message_bytes = s->options.max_message_bytes;
	s->n_conns++;
	sw_list_append(&s->conns, &c->link);
	return c;
}

static void format_address(const struct sockaddr_storage *addr, char *out, size_t n)
{
	char ip[64] = "?";
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)addr;

	if (addr->ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr)) {
		/* An IPv4 caller of a server that listens on both families. */
		uv_inet_ntop(AF_INET, in6->sin6_addr.s6_addr + 12, ip, sizeof ip);
		snprintf(out, n, "%s:%u", ip, ntohs(in6->sin6_port));
	} else if (addr->ss_family == AF_INET6) {
		uv_ip6_name(in6, ip, sizeof ip);
		snprintf(out, n, "[%s]:%u", ip, ntohs(in6->sin6_port));
	} else {
		const struct sockaddr_in *in4 = (const struct sockaddr_in *)addr;

		uv_ip4_name(in4, ip, sizeof ip);
		snprintf(out, n, "%s:%u", ip, ntohs(in4->sin_port));
	}
}

/* Identifies the peer of a Unix socket by the credentials that the kernel reports. */
static int identify_unix_peer(struct conn *c, struct sw_error *err)
{
	uid_t uid;
	int fd;

	snprintf(c->address, sizeof c->address, "unix");
	if (uv_fileno(&c->uv.handle, &fd) != 0 || sw_peer_uid(fd, &uid) != 0)
		return sw_fail(err, SW_EDENIED,
			       "the caller's credentials can't be read from the socket");
	if (uid != 0 && uid != geteuid())
		return sw_fail(err, SW_EDENIED,
			       "user %u may not use this socket: run the command as root",
			       (unsigned)uid);
	c->peer.role = RPC_ROLE_LOCAL;
	snprintf(c->name, sizeof c->name, "local");
	return 0;
}

static void start_accepted_conn(struct listener *l, struct conn *c)
{
	struct sockaddr_storage addr;
	struct sw_error err;
	int len = sizeof addr, rc;

	if (c->is_unix) {
		rc = identify_unix_peer(c, &err);
		if (rc == 0)
			conn_start(c, NULL);
		else
			conn_fail(c, &err);
		return;
	}
	if (uv_tcp_getpeername(&c->uv.tcp, (struct sockaddr *)&addr, &len) == 0)
		format_address(&addr, c->address, sizeof c->address);
	if (admission_add_anonymous_conn(c))
		l->n_accepted += FLOOD_WEIGHT - 1;
	sw_timer_set(&c->timer, RPC_HANDSHAKE_TIMEOUT_MS);
	conn_start(c, rpc_tls_ctx(l->tls));
	if (!c->dead)
		rpc_tls_prepare(l->tls, c);
}

static void listener_accept(struct listener *l)
{
	struct rpc_server *s = l->server;
	struct sw_error err;
	struct conn *c;
	int rc;

	l->client_is_waiting = false;
	l->n_accepted++;
	reactor_wake(&s->reactor); /* to begin the next batch */
	c = server_new_conn(s);
	c->is_unix = l->tls == NULL;
	sw_account_add(sw_account_named(c->is_unix ? "local" : "accepted"), SW_COST_CONNECTIONS, 1);
	rc = c->is_unix ? uv_pipe_init(s->reactor.loop, &c->uv.pipe, 0)
			: uv_tcp_init(s->reactor.loop, &c->uv.tcp);
	SW_ASSERT(rc == 0);
	c->uv.handle.data = c;
	rc = uv_accept(&l->uv.stream, &c->uv.stream);
	if (rc != 0)
		sw_fail_uv(&err, rc, "can't accept a connection");
	else if (s->n_conns > s->options.max_connections)
		rc = sw_fail(&err, SW_EFULL, "too many connections: the limit is %u",
			     s->options.max_connections);
	if (rc != 0)
		conn_fail(c, &err);
	else
		start_accepted_conn(l, c);
}

/*
 * Before version 1.45, libuv accepts until the backlog is empty. A peer that reconnects as fast as it
 * is evicted would keep the loop here forever, and no evicted connection would ever be freed.
 */
static void listener_on_connection(uv_stream_t *stream, int status)
{
	struct listener *l = stream->data;

	if (status < 0)
		return;
	l->client_is_waiting = true;
	if (l->n_accepted < ACCEPTS_PER_RUN)
		listener_accept(l);
}

static void listener_begin_batch(struct listener *l)
{
	l->n_accepted = 0;
	if (l->client_is_waiting && !uv_is_closing(&l->uv.handle))
		listener_accept(l);
}

void rpc_server_adopt(struct rpc_server *s, int owned_fd)
{
	struct conn *c = server_new_conn(s);

	c->is_unix = true;
	SW_ASSERT(uv_pipe_init(s->reactor.loop, &c->uv.pipe, 0) == 0);
	SW_ASSERT(uv_pipe_open(&c->uv.pipe, owned_fd) == 0);
	c->uv.handle.data = c;
	start_accepted_conn(NULL, c);
}

/* ---- Listening ---- */

static struct listener *listener_new(struct rpc_server *s)
{
	struct listener *l = sw_new(struct listener);

	l->server = s;
	sw_list_append(&s->listeners, &l->link);
	return l;
}

int rpc_server_listen_tls(struct rpc_server *s, const char *address, struct rpc_tls *tls,
			  struct sw_error *err)
{
	struct sockaddr_storage addr;
	struct listener *l;
	int rc;

	if (!rpc_tls_can_serve(tls))
		return sw_fail(err, SW_EINVAL,
			       "a server needs a certificate, its key and a CA certificate");
	rc = sw_parse_listen_address(address, &addr, err);
	if (rc != 0)
		return rc;
	l = listener_new(s);
	SW_ASSERT(uv_tcp_init(s->reactor.loop, &l->uv.tcp) == 0);
	l->uv.handle.data = l;
	l->tls = rpc_tls_ref(tls);
	rc = uv_tcp_bind(&l->uv.tcp, (struct sockaddr *)&addr, 0);
	/* The host may have been booted without IPv6 since the address was chosen. */
	if (rc == UV_EAFNOSUPPORT && sw_skip_prefix(address, "[::]:") != NULL) {
		const struct sockaddr_in any = {.sin_family = AF_INET,
						.sin_port =
							((struct sockaddr_in6 *)&addr)->sin6_port};

		rc = uv_tcp_bind(&l->uv.tcp, (const struct sockaddr *)&any, 0);
	}
	if (rc == 0)
		rc = uv_listen(&l->uv.stream, BACKLOG, listener_on_connection);
	if (rc == 0)
		return 0;
	listener_close(l);
	return sw_fail_uv(err, rc, "can't listen on %s", address);
}

int rpc_server_listen_unix(struct rpc_server *s, const char *path, unsigned mode,
			   struct sw_error *err)
{
	struct listener *l;
	int fd, rc = sw_listen_unix(path, mode, &fd, err);

	if (rc != 0)
		return rc;
	l = listener_new(s);
	SW_ASSERT(uv_pipe_init(s->reactor.loop, &l->uv.pipe, 0) == 0);
	SW_ASSERT(uv_pipe_open(&l->uv.pipe, fd) == 0);
	l->uv.handle.data = l;
	l->path = sw_strdup(path);
	rc = uv_listen(&l->uv.stream, BACKLOG, listener_on_connection);
	if (rc == 0)
		return 0;
	listener_close(l);
	return sw_fail_uv(err, rc, "can't listen on %s", path);
}

int rpc_server_port(const struct rpc_server *s)
{
	sw_list_each (link, &s->listeners) {
		struct listener *l = sw_list_entry(link, struct listener, link);
		struct sockaddr_storage addr;
		int len = sizeof addr;

		if (l->tls != NULL &&
		    uv_tcp_getsockname(&l->uv.tcp, (struct sockaddr *)&addr, &len) == 0)
			return ntohs(((struct sockaddr_in *)&addr)->sin_port);
	}
	return 0;
}

/* ---- Requests ---- */

static void refuse_call(struct rpc_stream *s, int code, const char *text)
{
	struct sw_error err;

	sw_fail(&err, code, "%s", text);
	rpc_stream_finish(s, &err);
}

static int check_role(const struct rpc_stream *s, const struct rpc_method *m, struct sw_error *err)
{
	static const enum rpc_role roles[] = {RPC_ROLE_WORKER, RPC_ROLE_MANAGER, RPC_ROLE_OPERATOR,
					      RPC_ROLE_LOCAL, RPC_ROLE_NONE};
	const struct rpc_peer *peer = rpc_stream_peer(s);
	char required_roles[96] = "";

	if ((m->roles & (unsigned)peer->role) != 0)
		return 0;
	if ((peer->role & (RPC_ROLE_PROJECT | RPC_ROLE_PROJECT_VIEWER)) != 0 &&
	    (m->roles & RPC_ROLE_PROJECT) == 0)
		return sw_fail(err, SW_EDENIED,
			       "operator \"%s\" is limited to its projects: "
			       "%s requires a context file issued without --project",
			       peer->name, strrchr(m->path, '/') + 1);
	if ((peer->role & (RPC_ROLE_VIEWER | RPC_ROLE_PROJECT_VIEWER)) != 0)
		return sw_fail(err, SW_EDENIED,
			       "operator \"%s\" is read-only: "
			       "%s requires a context file issued without --read-only",
			       peer->name, strrchr(m->path, '/') + 1);
	for (size_t i = 0; i < SW_COUNT(roles); i++) {
		size_t n = strlen(required_roles);

		if ((m->roles & (unsigned)roles[i]) != 0)
			snprintf(required_roles + n, sizeof required_roles - n, "%s%s",
				 n > 0 ? " or " : "", role_name(roles[i]));
	}
	return sw_fail(err, peer->role == RPC_ROLE_NONE ? SW_EAUTH : SW_EDENIED,
		       "%s requires the %s role; the caller's role is %s", m->path, required_roles,
		       role_name(peer->role));
}

void server_invoke_handler(struct rpc_stream *s, const ProtobufCMessage *m)
{
	struct method_entry *entry = sw_strmap_get(&s->server->methods, s->method->path);
	const struct rpc_server_options *o = &s->server->options;
	struct sw_error err;

	if (o->admit_call != NULL && o->admit_call(o->arg, s, s->method, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	s->dispatched = true;
	s->method->handle(s, m, entry->arg);
}

/*
 * If only the leader may handle the call and this manager is not the leader, forwards the call.
 * Returns true if the call was forwarded or refused.
 */
static bool route_to_leader(struct rpc_stream *s)
{
	struct rpc_server *server = s->server;
	struct sw_error err = {0};

	if (s->method->routing == RPC_NOT_ROUTED || server->options.leader_channel == NULL)
		return false;
	if (server->options.leader_channel(server->options.arg, &err) == NULL && err.code == 0)
		return false;
	/*
	 * A call is never forwarded twice. Otherwise, two managers that disagree about the leader
	 * could pass it back and forth.
	 */
	if (s->on_behalf_of != NULL || rpc_stream_metadata(s, "swarm-forwarded") != NULL)
		refuse_call(s, SW_ENOTLEADER, "this manager is no longer the leader; try again");
	else
		forward_to_leader(s);
	return true;
}

/* Returns true if the call was forwarded or refused. */
static bool divert_call(struct rpc_stream *s)
{
	const struct rpc_server_options *o = &s->server->options;
	struct sw_error err = {0};
	struct rpc_channel *to = o->divert != NULL ? o->divert(o->arg, s->method, &err) : NULL;

	if (err.code != 0)
		rpc_stream_finish(s, &err);
	else if (to != NULL && rpc_stream_metadata(s, "swarm-forwarded") == NULL)
		rpc_forward(s, to, NULL);
	else
		return false;
	return true;
}

void server_accept_call(struct rpc_stream *s)
{
	const struct rpc_server_options *o = &s->server->options;
	struct method_entry *entry =
		s->path != NULL ? sw_strmap_get(&s->server->methods, s->path) : NULL;
	struct sw_error err;
	char text[200];

	if (!s->is_post || s->content_type == NULL ||
	    sw_skip_prefix(s->content_type, "application/grpc") == NULL) {
		refuse_call(
			s, SW_EINVAL,
			"not a gRPC request: expected a POST with content type application/grpc");
		return;
	}
	if (entry == NULL) {
		snprintf(text, sizeof text,
			 "this node runs release %s, which has no method %.100s: upgrade the node",
			 SW_VERSION, s->path);
		refuse_call(s, SW_EUNSUPP, text);
		return;
	}
	stream_open_account(s, entry->method);
	sw_account_switch(s->account); /* the reactor switches back */
	/*
	 * A manager that has just restarted does not know its peers yet. It can't tell whose call
	 * this is, which is no fault of the caller's. This status makes the sender try again.
	 */
	if (rpc_stream_peer(s)->is_unconfirmed_manager &&
	    rpc_stream_metadata(s, "swarm-forwarded") != NULL) {
		refuse_call(s, SW_ENOTLEADER, "this manager is still catching up; try again");
		return;
	}
	s->on_behalf_of = identify_original_caller(s);
	if (o->observer != NULL && s->on_behalf_of == NULL)
		s->observed_call =
			o->observer->on_begin(o->observer_arg, rpc_stream_peer(s), entry->method);
	if (check_role(s, entry->method, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	s->method = entry->method;
	if (s->method->max_request_bytes != 0 &&
	    s->method->max_request_bytes < s->max_incoming_message_bytes)
		s->max_incoming_message_bytes = s->method->max_request_bytes;
	if (divert_call(s) || route_to_leader(s))
		return;
	if (s->method->kind == RPC_CLIENT_STREAM || s->method->kind == RPC_BIDI)
		server_invoke_handler(s, NULL);
}
