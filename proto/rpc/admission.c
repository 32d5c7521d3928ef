/*
 * Decides which peers may connect to a server, and which role each peer has.
 *
 * A connection is anonymous until its peer has presented a certificate. Anybody can open anonymous
 * connections, so their number is limited. When the limit is reached, the server evicts the oldest
 * anonymous connection: a handshake takes only milliseconds, so an old one is unlikely to be
 * legitimate. However, connections that have sent no data are evicted before all others.
 *
 * A certificate records the role that its owner had at the time of signing. The server's
 * `admit_peer` callback determines the current role. The callback runs when a connection begins. It
 * runs again for every connection whenever roles or root certificates may have changed.
 */
#include "base/clock.h"
#include "base/listen.h"
#include "base/str.h"
#include "proto/operator/operator.h"
#include "proto/rpc/internal.h"

#include <stdio.h>
#include <string.h>

enum {
	/* A thousand nodes may reconnect at once after a manager restarts. */
	ANONYMOUS_CONNS_MAX = 1024,
	/* Several nodes can share an address, and a laptop can run many commands in parallel. */
	ANONYMOUS_CONNS_PER_HOST_MAX = 64,
	/* A stolen key must not be able to exhaust the server's connections. */
	CONNECTIONS_PER_PEER_MAX = 128,
	EXPIRY_CHECK_MS = 60000, /* at the latest, because the wall clock can jump */
};

struct address_source address_source_of(const char *address)
{
	const char *port = strrchr(address, ':');
	int host_len = (int)(port != NULL ? (size_t)(port - address) : strlen(address));
	struct address_source source;
	struct sockaddr_storage parsed;
	struct sockaddr_in6 ipv6;

	snprintf(source.text, sizeof source.text, "%.*s", host_len, address);
	if (*address != '[' || sw_parse_listen_address(address, &parsed, NULL) != 0)
		return source;
	memcpy(&ipv6, &parsed, sizeof ipv6);
	memset(ipv6.sin6_addr.s6_addr + 8, 0, 8);
	uv_ip6_name(&ipv6, source.text, sizeof source.text);
	return source;
}

/* Connections that have sent no data are evicted first. In a tie, the older one is evicted. */
static bool should_evict_older_first(const struct conn *older, const struct conn *newer)
{
	return !older->has_received_data || newer->has_received_data;
}

/*
 * Makes room for the new connection `c`, if there are too many anonymous connections. Returns whether
 * its own address had too many.
 */
static bool evict_if_full(struct rpc_server *s, const struct conn *c)
{
	struct conn *victim = NULL, *same_host_victim = NULL;
	struct sw_error err;
	unsigned n_same_host = 0;

	sw_list_each (l, &s->anonymous_conns) {
		struct conn *other = sw_list_entry(l, struct conn, anonymous_link);

		if (victim == NULL || !should_evict_older_first(victim, other))
			victim = other;
		if (!sw_streq(c->source.text, other->source.text))
			continue;
		if (same_host_victim == NULL || !should_evict_older_first(same_host_victim, other))
			same_host_victim = other;
		n_same_host++;
	}
	if (n_same_host < ANONYMOUS_CONNS_PER_HOST_MAX &&
	    s->n_anonymous_conns < ANONYMOUS_CONNS_MAX)
		return false;
	sw_fail(&err, SW_EFULL, "too many connections without a certificate");
	conn_fail(n_same_host >= ANONYMOUS_CONNS_PER_HOST_MAX ? same_host_victim : victim, &err);
	return n_same_host >= ANONYMOUS_CONNS_PER_HOST_MAX;
}

bool admission_add_anonymous_conn(struct conn *c)
{
	struct rpc_server *s = c->server;
	bool address_is_full;

	c->source = address_source_of(c->address);
	address_is_full = evict_if_full(s, c);
	sw_list_append(&s->anonymous_conns, &c->anonymous_link);
	s->n_anonymous_conns++;
	return address_is_full;
}

void admission_remove_anonymous_conn(struct conn *c)
{
	if (!sw_list_is_linked(&c->anonymous_link))
		return;
	sw_list_remove(&c->anonymous_link);
	c->server->n_anonymous_conns--;
}

static int check_connections_per_peer(struct conn *c, struct sw_error *err)
{
	if (callers_add_conn(c) <= CONNECTIONS_PER_PEER_MAX)
		return 0;
	return sw_fail(err, SW_EFULL, "%s has more than %d connections", c->name,
		       CONNECTIONS_PER_PEER_MAX);
}

/* Nodes are exempt: they renew their certificates without reconnecting. */
void admission_check_expiry(struct conn *c)
{
	int64_t left_ms = c->peer.not_after_ms - sw_wall_ms();
	struct sw_error err;

	if (left_ms > 0) {
		sw_timer_set(&c->timer,
			     left_ms < EXPIRY_CHECK_MS ? (uint64_t)left_ms : EXPIRY_CHECK_MS);
		return;
	}
	admission_report(c->server, &c->peer, "expired");
	sw_fail(&err, SW_EAUTH, "the context has expired: " OPERATOR_RENEWAL_ADVICE, c->name);
	conn_refuse(c, &err);
}

/*
 * Resets the peer's role to the one in its certificate, and lets `admit_peer` demote or refuse the
 * peer.
 */
static int apply_admit_callback(struct conn *c, struct sw_error *err)
{
	const struct rpc_server *s = c->server;

	c->peer.role = c->cert_role;
	c->peer.is_unconfirmed_manager = false;
	int rc = s->options.admit_peer != NULL
			 ? s->options.admit_peer(s->options.arg, &c->peer, err)
			 : 0;

	if (rc == SW_EAUTH)
		admission_report(s, &c->peer, "revoked");
	return rc;
}

void admission_on_handshake_done(struct conn *c)
{
	struct sw_error err = {0};

	c->cert_role = c->peer.role;
	if (c->cert_role != RPC_ROLE_NONE)
		admission_remove_anonymous_conn(c);
	if ((c->cert_role != RPC_ROLE_NONE && c->cert_role != RPC_ROLE_LOCAL &&
	     check_connections_per_peer(c, &err) != 0) ||
	    apply_admit_callback(c, &err) != 0)
		conn_refuse(c, &err);
	else if (rpc_role_is_operator_or_viewer(c->cert_role))
		admission_check_expiry(c);
}

/* Ends the calls that the peer may no longer make in its new role. */
static void abort_forbidden_streams(struct conn *c)
{
	struct sw_error err;

	sw_fail(&err, SW_EDENIED, "%s is no longer a %s", c->name, role_name(c->cert_role));
	sw_list_each_safe (l, &c->streams) {
		struct rpc_stream *s = sw_list_entry(l, struct rpc_stream, link);
		bool is_forwarded = s->on_behalf_of != NULL;

		if (s->method != NULL && (is_forwarded || (s->method->roles & c->peer.role) == 0))
			stream_finish_with_error(s, &err);
	}
}

/*
 * Starts a disconnect timer if the root CA that signed the peer's certificate is no longer trusted.
 * A legitimate peer reconnects with its new certificate before the timer fires.
 */
static void check_root_is_trusted(struct conn *c)
{
	if (c->peer_root_is_untrusted || c->refused || rpc_tls_trusts_peer(c))
		return;
	c->peer_root_is_untrusted = true;
	sw_timer_set(&c->timer, RPC_UNTRUSTED_ROOT_GRACE_MS);
}

void admission_recheck_now(struct rpc_server *s)
{
	struct sw_error err;

	s->needs_admission_recheck = false;
	sw_list_each_safe (l, &s->conns) {
		struct conn *c = sw_list_entry(l, struct conn, link);
		enum rpc_role old_role = c->peer.role;

		if (!c->ready || c->refused)
			continue;
		if (apply_admit_callback(c, &err) != 0)
			conn_refuse(c, &err);
		else if (c->peer.role != old_role && c->peer.role != c->cert_role)
			abort_forbidden_streams(c);
		check_root_is_trusted(c);
	}
}

void rpc_server_recheck_admission(struct rpc_server *s)
{
	s->needs_admission_recheck = true;
	reactor_wake(&s->reactor); /* the recheck runs at the end of this event loop iteration */
}
