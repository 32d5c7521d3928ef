/*
 * A channel is the client side of gRPC. It has one connection for new calls. Older connections that
 * have received a GOAWAY stay open until their calls finish.
 *
 *	idle -> resolving/connecting -> up -> (broken) -> backoff -> connecting …
 *
 * If there is no connection, a call stays in the `waiting` list until a connection is up or the
 * call's deadline passes.
 */
#include "base/assert.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/rpc/dialer.h"
#include "proto/rpc/internal.h"
#include "proto/rpc/link.h"

#include <stdio.h>

enum {
	CONNECT_TIMEOUT_MS = 5000,
	KEEPALIVE_MS = 20000,
	BACKOFF_FIRST_MS = 100,
	BACKOFF_MAX_MS = 5000,
	/* For channels that have a dialer (dialer.h): */
	SILENCE_MS = 1500,          /* shorter than any call's deadline */
	IMPATIENCE_MS = 60000,      /* after that, a very distant host gets its full time again */
	IMPATIENT_CONNECT_MS = 400, /* for one round trip to the host's kernel */
};

struct rpc_channel {
	/* runs callbacks and flushes output at the end of a loop iteration */
	struct reactor reactor;
	struct sw_refcount refcount; /* the channel is freed when its last handle has closed */
	struct rpc_channel_options options;
	char *address;
	struct sw_list conns;
	struct sw_list waiting; /* the calls that have no connection yet */
	size_t n_conns, n_waiting;
	struct conn *current; /* the connection for new calls (perhaps still connecting), or NULL */
	struct sw_timer retry_timer;
	struct sw_backoff backoff;
	struct sw_rand rand;
	bool keep_connected, closing, reactor_closed;
	bool reported_up;            /* the last state reported by on_state_change */
	struct sw_error last_error;  /* why the last connection failed */
	struct sw_list dialer_link;  /* in the dialer's queue */
	bool has_turn;               /* counts among the dialer's attempts */
	uint64_t impatient_until_ms; /* on uv_now's clock */
	void (*close_cb)(void *);
	void *close_arg;
};

static void connect_now(struct rpc_channel *c);

/* ---- The dialer ---- */

void rpc_dialer_init(struct rpc_dialer *d)
{
	d->n_attempts = 0;
	sw_list_init(&d->queue);
}

bool rpc_dialer_is_behind(const struct rpc_dialer *d)
{
	return !sw_list_is_empty(&d->queue);
}

/* Returns whether the channel may connect now. If not, it is woken when its turn has come. */
static bool take_turn(struct rpc_channel *c)
{
	if (c->options.dialer == NULL || c->has_turn)
		return true;
	if (sw_list_is_linked(&c->dialer_link))
		return false;
	if (c->options.dialer->n_attempts >= RPC_DIALER_ATTEMPTS_MAX) {
		sw_list_append(&c->options.dialer->queue, &c->dialer_link);
		return false;
	}
	c->options.dialer->n_attempts++;
	c->has_turn = true;
	return true;
}

/* Passes the channel's turn on to the next one in the queue, or leaves the queue. */
static void give_up_turn(struct rpc_channel *c)
{
	if (sw_list_is_linked(&c->dialer_link))
		sw_list_remove(&c->dialer_link);
	if (!c->has_turn)
		return;
	c->has_turn = false;
	if (!rpc_dialer_is_behind(c->options.dialer)) {
		c->options.dialer->n_attempts--;
		return;
	}
	struct rpc_channel *next =
		sw_list_entry(c->options.dialer->queue.next, struct rpc_channel, dialer_link);

	sw_list_remove(&next->dialer_link);
	next->has_turn = true;
	reactor_wake(&next->reactor);
}

static bool is_impatient(const struct rpc_channel *c)
{
	return uv_now(c->reactor.loop) < c->impatient_until_ms;
}

static void note_silence(struct rpc_channel *c)
{
	if (c->options.dialer != NULL && !is_impatient(c))
		c->impatient_until_ms = uv_now(c->reactor.loop) + IMPATIENCE_MS;
}

/*
 * The connection may lead nowhere, and a keepalive would take long to show that. So the next call
 * tries a new one. Calls that are under way keep the old one, because the server may only be slow.
 */
void channel_on_call_timeout(struct rpc_channel *c, struct conn *conn)
{
	bool is_silent = uv_now(c->reactor.loop) - conn->last_received_ms >= SILENCE_MS;

	if (c->options.dialer == NULL || conn != c->current || !is_silent)
		return;
	note_silence(c);
	sw_fail(&c->last_error, SW_EUNAVAIL, "%s has stopped answering", c->address);
	c->current = NULL;
	conn->going_away = true;
	conn_schedule_flush(conn);
}

/* ---- Connecting ---- */

static void channel_on_conn_ready(struct conn *conn)
{
	/* The handshake is complete, so the timer is now used for keepalives. */
	conn->keepalive_ms = conn->channel->options.keepalive_ms;
	sw_timer_set(&conn->timer, conn->keepalive_ms);
	conn->channel->impatient_until_ms = 0;
	give_up_turn(conn->channel);
	reactor_wake(conn->reactor);
}

int channel_admit_server(struct conn *conn, struct sw_error *err)
{
	const struct rpc_channel_options *o = &conn->channel->options;
	enum rpc_role cert_role = conn->peer.role;

	if (o->admit_peer == NULL)
		return 0;
	if (o->admit_peer(o->arg, &conn->peer, err) != 0)
		return err->code;
	if (conn->peer.role != cert_role)
		return sw_fail(err, SW_EDENIED, "node %s is no longer a %s", conn->name,
			       role_name(cert_role));
	return 0;
}

static bool needs_connection(const struct rpc_channel *c)
{
	return !c->closing && (c->keep_connected || !sw_list_is_empty(&c->waiting));
}

static void reconnect_later(struct rpc_channel *c)
{
	if (needs_connection(c) && !sw_timer_is_set(&c->retry_timer))
		sw_timer_set(&c->retry_timer, sw_backoff_next(&c->backoff, &c->rand));
}

static void channel_on_conn_gone(struct conn *conn, const struct sw_error *reason)
{
	struct rpc_channel *c = conn->channel;

	if (conn != c->current)
		return;
	c->current = NULL;
	give_up_turn(c);
	if (reason->code == SW_ETIMEOUT || conn->ping_pending)
		note_silence(c);
	c->last_error = *reason;
	if (c->last_error.code == SW_OK)
		c->last_error.code = SW_EUNAVAIL;
	bool gives_up = (conn->peer_rejects_our_cert || reason->code == SW_EREVOKED) &&
			c->options.on_refused != NULL &&
			c->options.on_refused(c, reason, c->options.arg);

	sw_list_each_safe (l, &c->waiting) {
		struct rpc_stream *s = sw_list_entry(l, struct rpc_stream, link);
		struct sw_error err;

		if (!s->fail_fast && !gives_up)
			continue;
		sw_fail(&err,
			conn->peer_rejects_our_cert         ? SW_EAUTH
			: c->last_error.code == SW_EREVOKED ? SW_EREVOKED
							    : SW_EUNAVAIL,
			"no connection to %s: %s", c->address, c->last_error.msg);
		stream_abort(s, &err, NGHTTP2_NO_ERROR);
	}
	reconnect_later(c);
}

static void channel_on_conn_free(struct conn *conn)
{
	conn->channel->n_conns--;
	reactor_wake(&conn->channel->reactor);
}

static const struct conn_ops conn_ops = {
	.on_ready = channel_on_conn_ready,
	.on_gone = channel_on_conn_gone,
	.on_free = channel_on_conn_free,
};

static void conn_on_connect(uv_connect_t *req, int status)
{
	struct conn *conn = req->data;
	struct rpc_channel *c = conn->channel;
	struct sw_error err;

	if (conn->dead)
		return;
	if (status != 0) {
		sw_fail_uv(&err, status, "can't connect to %s", c->address);
		conn_fail(conn, &err);
		return;
	}
	if (conn->is_unix) {
		conn->peer.role = RPC_ROLE_LOCAL;
		conn_start(conn, NULL);
		return;
	}
	if (c->options.handshake_timeout_ms != 0)
		sw_timer_set(&conn->timer, c->options.handshake_timeout_ms);
	else if (c->impatient_until_ms !=
		 0) /* the host is there, so its program gets the usual time */
		sw_timer_set(&conn->timer, c->options.connect_timeout_ms);
	conn_start(conn, rpc_tls_ctx(c->options.tls));
	if (conn->dead)
		return;
	conn->allow_any_node = c->options.allow_any_node;
	if (c->options.node_id != 0)
		memcpy(conn->expected_node, sw_id_format(c->options.node_id).text,
		       sizeof conn->expected_node);
	rpc_tls_prepare(c->options.tls, conn);
	conn_handshake(conn);
}

static void connect_tcp(struct conn *conn, const struct sockaddr *address)
{
	struct sw_error err;
	int rc = uv_tcp_connect(&conn->connect_req, &conn->uv.tcp, address, conn_on_connect);

	if (rc == 0)
		return;
	sw_fail_uv(&err, rc, "can't connect to %s", conn->channel->address);
	conn_fail(conn, &err);
}

struct dns_lookup {
	uv_getaddrinfo_t uv;
	struct conn *conn;
};

/*
 * A hostname may resolve to several addresses. Picking one at random keeps retries from always
 * hitting the same dead host. Only addresses of the same family (IPv4 or IPv6) as the first result
 * are considered.
 */
static const struct sockaddr *choose_address(struct rpc_channel *c, const struct addrinfo *results)
{
	const struct addrinfo *chosen = results;
	size_t n_candidates = 0;

	for (const struct addrinfo *a = results; a != NULL; a = a->ai_next)
		if (a->ai_family == results->ai_family &&
		    sw_rand_below(&c->rand, ++n_candidates) == 0)
			chosen = a;
	return chosen->ai_addr;
}

static void dns_lookup_on_done(uv_getaddrinfo_t *uv, int status, struct addrinfo *results)
{
	struct dns_lookup *lookup = container_of(uv, struct dns_lookup, uv);
	struct conn *conn = lookup->conn;
	struct sw_error err;

	free(lookup);
	if (!conn->dead && status != 0) {
		sw_fail_uv(&err, status, "can't look up %s", conn->channel->address);
		conn_fail(conn, &err);
	} else if (!conn->dead) {
		connect_tcp(conn, choose_address(conn->channel, results));
	}
	uv_freeaddrinfo(results);
	sw_refcount_release(&conn->refcount);
}

/* Parses "host:port" or "[IPv6 address]:port". */
static int split_host_port(const char *address, char host[256], int *ret_port, struct sw_error *err)
{
	const char *colon = strrchr(address, ':');
	size_t host_len = colon != NULL ? (size_t)(colon - address) : 0;
	uint64_t port;

	if (host_len == 0 || host_len > 255 || !sw_parse_u64(colon + 1, 65535, &port))
		return sw_fail(err, SW_EINVAL, "%s is not in the form host:port", address);
	if (host_len > 2 && address[0] == '[' && address[host_len - 1] == ']') {
		address++;
		host_len -= 2;
	}
	memcpy(host, address, host_len);
	host[host_len] = 0;
	*ret_port = (int)port;
	return 0;
}

static void resolve_and_connect(struct conn *conn)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	char host[256], port_text[6];
	int port = 0;
	struct sockaddr_storage address;
	struct dns_lookup *lookup;
	struct sw_error err;
	int rc;

	if (split_host_port(conn->channel->address, host, &port, &err) != 0) {
		conn_fail(conn, &err);
		return;
	}
	if (uv_ip4_addr(host, port, (struct sockaddr_in *)&address) == 0 ||
	    uv_ip6_addr(host, port, (struct sockaddr_in6 *)&address) == 0) {
		connect_tcp(conn, (struct sockaddr *)&address);
		return;
	}
	snprintf(port_text, sizeof port_text, "%d", port);
	lookup = sw_new(struct dns_lookup);
	lookup->conn = conn;
	rc = uv_getaddrinfo(conn->reactor->loop, &lookup->uv, dns_lookup_on_done, host, port_text,
			    &hints);
	if (rc == 0) {
		sw_refcount_acquire(&conn->refcount);
		return;
	}
	free(lookup);
	sw_fail_uv(&err, rc, "can't look up %s", host);
	conn_fail(conn, &err);
}

static void connect_by_dialing(struct conn *conn)
{
	const struct rpc_channel_options *o = &conn->channel->options;
	struct sw_error err;
	int fd = o->dial(o->arg, o->address, &err), rc;

	if (fd < 0) {
		conn_fail(conn, &err);
		return;
	}
	rc = uv_pipe_open(&conn->uv.pipe, fd);
	if (rc != 0)
		close(fd);
	conn_on_connect(&conn->connect_req, rc);
}

static void connect_now(struct rpc_channel *c)
{
	/*
	 * An address that came from another node is untrusted, so we never treat it as the path of
	 * a Unix socket on this host.
	 */
	bool address_is_from_node = c->options.allow_any_node || c->options.node_id != 0;
	const char *path = address_is_from_node ? NULL : sw_skip_prefix(c->address, "unix:");
	struct conn *conn = conn_new(&c->reactor, &conn_ops);
	int rc;

	sw_timer_stop(&c->retry_timer);
	conn->channel = c;
	conn->max_message_bytes = c->options.max_message_bytes;
	conn->is_narrow = c->options.is_narrow;
	conn->is_unix = path != NULL || c->options.dial != NULL;
	snprintf(conn->address, sizeof conn->address, "%s", c->address);
	conn->connect_req.data = conn;
	sw_list_append(&c->conns, &conn->link);
	c->n_conns++;
	sw_account_add(sw_account_named("opened"), SW_COST_CONNECTIONS, 1);
	c->current = conn;
	rc = conn->is_unix ? uv_pipe_init(c->reactor.loop, &conn->uv.pipe, 0)
			   : uv_tcp_init(c->reactor.loop, &conn->uv.tcp);
	SW_ASSERT(rc == 0);
	conn->uv.handle.data = conn;
	sw_timer_set(&conn->timer,
		     is_impatient(c) ? IMPATIENT_CONNECT_MS : c->options.connect_timeout_ms);
	if (c->options.dial != NULL)
		connect_by_dialing(conn);
	else if (conn->is_unix)
		uv_pipe_connect(&conn->connect_req, &conn->uv.pipe, path, conn_on_connect);
	else
		resolve_and_connect(conn);
}

static void channel_on_retry(struct sw_timer *t)
{
	struct rpc_channel *c = container_of(t, struct rpc_channel, retry_timer);

	if (c->current == NULL && needs_connection(c) && take_turn(c))
		connect_now(c);
}

/* ---- At the end of a loop iteration ---- */

static void start_waiting_calls(struct rpc_channel *c)
{
	struct conn *conn = c->current;
	struct sw_list *l;

	while (conn != NULL && conn->ready && !conn->going_away && !sw_list_is_empty(&c->waiting)) {
		struct rpc_stream *s;

		l = sw_list_pop(&c->waiting);
		s = sw_list_entry(l, struct rpc_stream, link);
		c->n_waiting--;
		stream_attach(s, conn);
		if (stream_start_request(s) > 0)
			continue;
		/*
		 * The connection has used up its 2^30 stream IDs, so this call waits for a new
		 * connection.
		 */
		s->id = 0;
		stream_detach(s);
		sw_list_insert_after(&c->waiting, &s->link);
		c->n_waiting++;
		conn->going_away = true;
		conn_schedule_flush(conn);
	}
}

/*
 * After a GOAWAY, a connection accepts no new calls and closes by itself, so its replacement can be
 * opened now.
 */
static void retire_conn_after_goaway(struct rpc_channel *c)
{
	struct conn *conn = c->current;

	if (conn == NULL || !conn->going_away)
		return;
	if (conn->refusal_reason.code != 0) {
		conn_fail(conn, &conn->refusal_reason);
		return;
	}
	sw_fail(&c->last_error, SW_EUNAVAIL, "%s is shutting down", c->address);
	c->current = NULL;
	conn_schedule_flush(conn);
	reconnect_later(c);
}

static void report_state_change(struct rpc_channel *c)
{
	bool up = c->current != NULL && c->current->ready;

	if (up)
		sw_backoff_reset(&c->backoff);
	if (up == c->reported_up)
		return;
	c->reported_up = up;
	if (c->options.on_state_change != NULL)
		c->options.on_state_change(c, up, up ? NULL : &c->last_error, c->options.arg);
}

static void connect_if_due(struct rpc_channel *c)
{
	if (c->current != NULL)
		return;
	if (!needs_connection(c) || sw_timer_is_set(&c->retry_timer))
		give_up_turn(c); /* the calls for which it was queued may have ended */
	else if (take_turn(c))
		connect_now(c);
}

static void channel_on_iteration_end(struct reactor *reactor)
{
	struct rpc_channel *c = container_of(reactor, struct rpc_channel, reactor);

	retire_conn_after_goaway(c);
	if (!c->closing)
		report_state_change(c);
	connect_if_due(c);
	start_waiting_calls(c);
	if (!c->closing || c->reactor_closed || c->n_conns > 0 || reactor->n_streams > 0)
		return;
	c->reactor_closed = true;
	sw_timer_close(&c->retry_timer);
	reactor_close(reactor);
}

/* ---- Lifecycle ---- */

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	struct rpc_channel *c = sw_new(struct rpc_channel);

	c->options = *o;
	c->address = sw_strdup(o->address);
	c->options.address = c->address;
	c->options.tls = rpc_tls_ref(o->tls);
	if (c->options.max_message_bytes == 0)
		c->options.max_message_bytes = RPC_MAX_MESSAGE_BYTES;
	if (c->options.connect_timeout_ms == 0)
		c->options.connect_timeout_ms = CONNECT_TIMEOUT_MS;
	if (c->options.keepalive_ms == 0)
		c->options.keepalive_ms = KEEPALIVE_MS;
	c->backoff = (struct sw_backoff){.first_ms = BACKOFF_FIRST_MS, .max_ms = BACKOFF_MAX_MS};
	sw_rand_init(&c->rand, sw_rand_new_seed());
	sw_list_init(&c->conns);
	sw_list_init(&c->waiting);
	sw_fail(&c->last_error, SW_EUNAVAIL, "not connected yet");
	reactor_init(&c->reactor, loop, &c->refcount, channel_on_iteration_end);
	sw_timer_init(&c->retry_timer, loop, &c->refcount, channel_on_retry);
	return c;
}

void rpc_channel_keep_connected(struct rpc_channel *c, bool keep)
{
	c->keep_connected = keep;
	if (keep)
		reactor_wake(&c->reactor);
}

bool rpc_channel_is_up(const struct rpc_channel *c)
{
	return c->current != NULL && c->current->ready && !c->current->going_away;
}

const struct rpc_peer *rpc_channel_peer(const struct rpc_channel *c)
{
	return c->current != NULL && c->current->ready ? &c->current->peer : NULL;
}

struct rpc_link rpc_channel_link(const struct rpc_channel *c)
{
	return (struct rpc_link){c->reactor.n_streams > 0, c->reactor.heard_ms};
}

void rpc_channel_probe(struct rpc_channel *c)
{
	sw_list_each (l, &c->conns) {
		struct conn *conn = sw_list_entry(l, struct conn, link);

		if (!conn->ready)
			continue;
		nghttp2_submit_ping(conn->h2, NGHTTP2_FLAG_NONE, NULL);
		conn_schedule_flush(conn);
	}
}

static void channel_on_closed(struct sw_refcount *refcount)
{
	struct rpc_channel *c = container_of(refcount, struct rpc_channel, refcount);
	void (*cb)(void *) = c->close_cb;
	void *arg = c->close_arg;

	reactor_fini(&c->reactor);
	rpc_tls_unref(c->options.tls);
	free(c->address);
	free(c);
	if (cb != NULL)
		cb(arg);
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	struct sw_error err;

	sw_fail(&err, SW_ECANCELED, "the channel to %s was closed", c->address);
	rpc_channel_close_with(c, &err, cb, arg);
}

void rpc_channel_close_with(struct rpc_channel *c, const struct sw_error *reason,
			    void (*cb)(void *), void *arg)
{
	SW_ASSERT(!c->closing);
	c->closing = true;
	c->close_cb = cb;
	c->close_arg = arg;
	give_up_turn(c);
	while (!sw_list_is_empty(&c->waiting))
		stream_abort(sw_list_entry(c->waiting.next, struct rpc_stream, link), reason,
			     NGHTTP2_NO_ERROR);
	sw_list_each_safe (l, &c->conns) {
		struct conn *conn = sw_list_entry(l, struct conn, link);

		while (!sw_list_is_empty(&conn->streams))
			stream_abort(sw_list_entry(conn->streams.next, struct rpc_stream, link),
				     reason, NGHTTP2_NO_ERROR);
		conn_fail(conn, reason);
	}
	sw_timer_stop(&c->retry_timer);
	sw_refcount_call_when_zero(&c->refcount, channel_on_closed);
	reactor_wake(&c->reactor);
}

/* ---- Calls ---- */

static struct rpc_peer *copy_peer(const struct rpc_peer *p)
{
	enum { NAME_SIZE = 65 }; /* as in struct conn */
	struct rpc_peer *copy = sw_alloc(sizeof *copy + NAME_SIZE);

	*copy = *p;
	snprintf((char *)(copy + 1), NAME_SIZE, "%s", p->name);
	copy->name = (const char *)(copy + 1);
	return copy;
}

struct rpc_stream *channel_start_call(struct rpc_channel *c, const struct rpc_method *m,
				      uint64_t timeout_ms, const struct rpc_stream *forwarded,
				      const struct rpc_stream_ops *ops, void *arg)
{
	struct rpc_stream *s = stream_new(&c->reactor, c->options.max_message_bytes);
	struct sw_error err;

	s->channel = c;
	s->fail_fast = c->options.fail_fast;
	s->method = m;
	if (forwarded != NULL) {
		s->on_behalf_of = copy_peer(rpc_stream_peer(forwarded));
		s->caller_release = forwarded->peer_release;
	}
	s->ops = ops;
	s->arg = arg;
	stream_open_account(s, m);
	if (c->closing) {
		sw_fail(&err, SW_ECANCELED, "the channel to %s was closed", c->address);
		stream_abort(s, &err, NGHTTP2_NO_ERROR);
		return s;
	}
	if (timeout_ms != 0) {
		uint64_t capped_ms =
			timeout_ms < RPC_MAX_TIMEOUT_MS ? timeout_ms : RPC_MAX_TIMEOUT_MS;

		stream_set_deadline(s, uv_now(c->reactor.loop) + capped_ms);
	}
	if (c->n_waiting >= RPC_MAX_WAITING_CALLS) {
		sw_fail(&err, SW_EFULL, "%zu calls are already waiting for %s", c->n_waiting,
			c->address);
		stream_abort(s, &err, NGHTTP2_NO_ERROR);
		return s;
	}
	sw_list_append(&c->waiting, &s->link);
	c->n_waiting++;
	start_waiting_calls(c);
	reactor_wake(&c->reactor);
	return s;
}

void channel_on_waiting_call_ended(struct rpc_channel *c)
{
	c->n_waiting--;
}

const char *channel_last_error(const struct rpc_channel *c)
{
	return c->last_error.msg;
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	return channel_start_call(c, m, timeout_ms, NULL, ops, arg);
}

/* ---- Unary calls ---- */

struct unary_call {
	ProtobufCMessage *reply;
	void (*cb)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *arg;
};

static void unary_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct unary_call *u = arg;

	(void)s;
	msg_free(u->reply);
	u->reply = msg_clone(m);
}

static void unary_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct unary_call *u = arg;
	struct sw_error err;

	if (status->code == 0 && u->reply == NULL) {
		sw_fail(&err, SW_EINTERNAL, "%s ended without a reply", s->method->path);
		status = &err;
	}
	if (u->cb != NULL)
		u->cb(status->code == 0 ? u->reply : NULL, status, u->arg);
	msg_free(u->reply);
	free(u);
}

static const struct rpc_stream_ops unary_ops = {
	.on_message = unary_on_message,
	.on_end = unary_on_end,
};

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *reply, const struct sw_error *status,
			       void *arg),
		    void *arg)
{
	struct unary_call *u = sw_new(struct unary_call);
	struct rpc_stream *s;

	u->cb = cb;
	u->arg = arg;
	s = rpc_call(c, m, timeout_ms, &unary_ops, u);
	if (!rpc_stream_send(s, request))
		rpc_stream_cancel(s);
	rpc_stream_half_close(s);
}
