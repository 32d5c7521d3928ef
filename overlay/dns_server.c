/*
 * The DNS resolver for containers. It listens on one socket in each sandbox (a container's network
 * namespace). Names inside the cluster are looked up in views, which list the services and tasks of
 * each network. Other queries are forwarded to upstream servers.
 */
#include "overlay/dns_server.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/dns_zone.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

enum {
	UPSTREAMS_MAX = 3,
	UPSTREAM_TIMEOUT_MS = 4000,
	DEFER_MAX_MS = 3000,  /* must be under five seconds, because clients retry after that */
	IN_FLIGHT_MAX = 1024, /* forwarded and deferred queries, summed over all sandboxes */
	BUSY_THRESHOLD = 8,   /* a sandbox with at least this many queries in flight is busy */
	NETWORKS_PER_SANDBOX_MAX = 64,
	UDP_ANSWER_MAX_BYTES = 4096,
	RESOLV_CONF_MAX_BYTES = 64 << 10
};

struct dns_server {
	uv_loop_t *loop;
	struct sw_refcount *refcount; /* a reference count that the owner waits on at shutdown */
	char **upstreams;
	dns_get_views_fn *get_views; /* NULL after dns_server_close */
	void *arg;
	struct sw_rand rand;
	unsigned n_in_flight;
	unsigned n_sandboxes;            /* sandboxes whose socket is still open */
	struct sw_list deferred_queries; /* struct deferred_query */
	char recv_buffer[DNS_MESSAGE_MAX + 1];
	bool uses_resolv_conf; /* `upstreams` was read from /etc/resolv.conf */
	/* The modification time and inode number of /etc/resolv.conf, to detect changes. */
	struct timespec resolv_mtime;
	ino_t resolv_ino;
};

struct dns_sandbox {
	struct dns_server *server;
	uint64_t task_id;
	uv_udp_t udp;
	struct sw_list forwarded_queries;
	unsigned n_in_flight; /* forwarded and deferred queries */
	char **upstreams;
	bool may_forward, closing;
};

/** A query forwarded to the upstream servers. It has its own socket, with a random source port. */
struct forwarded_query {
	struct sw_list link; /* in dns_sandbox.forwarded_queries */
	struct dns_server *server;
	struct dns_sandbox *sandbox;
	uv_udp_t udp;
	struct sw_timer timer;
	struct sockaddr_storage client;
	struct dns_query parsed;
	uint8_t *query; /* as sent upstream, with a random ID */
	size_t query_len;
	unsigned n_upstreams_tried, n_open_handles;
	bool closing;
};

/** A query whose answer is delayed, because the name's addresses are not reachable yet. */
struct deferred_query {
	struct sw_list link;
	struct dns_sandbox *sandbox;
	uint64_t deadline_ms; /* on the monotonic clock */
	struct sockaddr_in client;
	size_t query_len;
	uint8_t query[];
};

static char **read_resolv_conf(void)
{
	sw_autofree char *text = NULL;
	char **servers = NULL, **lines;

	if (sw_read_file("/etc/resolv.conf", RESOLV_CONF_MAX_BYTES, &text, NULL, NULL) < 0)
		return NULL;
	lines = sw_strv_split(text, '\n');
	for (char **line = lines; *line != NULL && sw_strv_len(servers) < UPSTREAMS_MAX; line++) {
		char address[64];

		/* Queries are forwarded over IPv4 only. */
		if (sscanf(*line, "nameserver %63[0-9a-fA-F.:]", address) == 1 &&
		    strchr(address, ':') == NULL)
			servers = sw_strv_add(servers, address);
	}
	sw_strv_free(lines);
	return servers;
}

/*
 * Rereads /etc/resolv.conf if it has changed. The host's name servers may change at any time
 * because of DHCP, a VPN, or a network that comes up late.
 */
static void refresh_upstreams(struct dns_server *server)
{
	struct stat st;

	if (!server->uses_resolv_conf || stat("/etc/resolv.conf", &st) < 0 ||
	    (st.st_mtim.tv_sec == server->resolv_mtime.tv_sec &&
	     st.st_mtim.tv_nsec == server->resolv_mtime.tv_nsec && st.st_ino == server->resolv_ino))
		return;
	server->resolv_mtime = st.st_mtim;
	server->resolv_ino = st.st_ino;
	sw_strv_free(server->upstreams);
	server->upstreams = read_resolv_conf();
}

struct dns_server *dns_server_new(uv_loop_t *loop, struct sw_refcount *refcount,
				  char *const *upstreams, dns_get_views_fn *get_views, void *arg)
{
	struct dns_server *server = sw_new(struct dns_server);

	server->loop = loop;
	server->refcount = refcount;
	server->get_views = get_views;
	server->arg = arg;
	sw_list_init(&server->deferred_queries);
	sw_rand_init(&server->rand, sw_rand_new_seed());
	for (; upstreams != NULL && *upstreams != NULL; upstreams++)
		server->upstreams = sw_strv_add(server->upstreams, *upstreams);
	server->uses_resolv_conf = server->upstreams == NULL;
	refresh_upstreams(server);
	sw_refcount_acquire(refcount);
	return server;
}

static void server_free_if_unused(struct dns_server *server)
{
	struct sw_refcount *refcount = server->refcount;

	if (server->get_views != NULL || server->n_in_flight > 0 || server->n_sandboxes > 0)
		return;
	sw_strv_free(server->upstreams);
	free(server);
	sw_refcount_release(refcount);
}

void dns_server_close(struct dns_server *server)
{
	server->get_views = NULL;
	server_free_if_unused(server);
}

/*
 * Half of IN_FLIGHT_MAX is reserved for sandboxes that are not busy, so that a flood of queries
 * from one sandbox can't starve the others.
 */
static bool is_below_query_limit(const struct dns_sandbox *sandbox)
{
	return sandbox->server->n_in_flight <
	       (sandbox->n_in_flight < BUSY_THRESHOLD ? IN_FLIGHT_MAX : IN_FLIGHT_MAX / 2);
}

/* ---- forwarding ---- */

static void forwarded_query_release_handle(struct forwarded_query *f)
{
	struct dns_server *server = f->server;

	if (--f->n_open_handles > 0)
		return;
	free(f->query);
	free(f);
	server->n_in_flight--;
	server_free_if_unused(server);
}

static void forwarded_query_on_udp_close(uv_handle_t *h)
{
	forwarded_query_release_handle(container_of((uv_udp_t *)h, struct forwarded_query, udp));
}

static void forwarded_query_on_timer_close(uv_handle_t *h)
{
	forwarded_query_release_handle(
		container_of((uv_timer_t *)h, struct forwarded_query, timer.uv));
}

static void forwarded_query_close(struct forwarded_query *f)
{
	if (f->closing)
		return;
	f->closing = true;
	f->sandbox->n_in_flight--;
	sw_list_remove(&f->link);
	uv_close((uv_handle_t *)&f->udp, forwarded_query_on_udp_close);
	uv_close((uv_handle_t *)&f->timer.uv, forwarded_query_on_timer_close);
}

static void send_datagram(struct dns_sandbox *sandbox, const struct sockaddr *to, uint8_t *p,
			  size_t n)
{
	uv_buf_t buf = uv_buf_init((char *)p, (unsigned)n);

	/* As with any UDP packet, if it can't be sent now it is lost, and the client retries. */
	uv_udp_try_send(&sandbox->udp, &buf, 1, to);
}

static void send_rcode(struct dns_sandbox *sandbox, const struct sockaddr *to, const uint8_t *query,
		       const struct dns_query *q, uint8_t rcode)
{
	struct dns_answer a = {.rcode = rcode};
	uint8_t out[DNS_DEFAULT_UDP_SIZE];

	send_datagram(sandbox, to, out, dns_write_answer(query, q, &a, out, sizeof out));
}

/*
 * The response code to use if no upstream server answers. A name without a dot is reported as
 * nonexistent; any other name gets a server failure.
 */
static uint8_t rcode_if_unanswered(const struct dns_query *q)
{
	return strchr(q->name, '.') == NULL ? DNS_NXDOMAIN : DNS_SERVFAIL;
}

/* Sends the query to the next upstream server. If none is left, sends the client an error. */
static void forwarded_query_try_next_upstream(struct forwarded_query *f)
{
	char **upstreams =
		f->sandbox->upstreams != NULL ? f->sandbox->upstreams : f->server->upstreams;
	unsigned n_upstreams = (unsigned)sw_strv_len(upstreams);
	uv_buf_t buf = uv_buf_init((char *)f->query, (unsigned)f->query_len);
	struct sockaddr_in to;

	while (f->n_upstreams_tried < n_upstreams && f->n_upstreams_tried < UPSTREAMS_MAX) {
		uv_udp_connect(&f->udp, NULL);
		if (uv_ip4_addr(upstreams[f->n_upstreams_tried++], 53, &to) == 0 &&
		    uv_udp_connect(&f->udp, (struct sockaddr *)&to) == 0 &&
		    uv_udp_try_send(&f->udp, &buf, 1, NULL) >= 0) {
			sw_timer_set(&f->timer, UPSTREAM_TIMEOUT_MS);
			return;
		}
	}
	f->query[0] = (uint8_t)(f->parsed.id >> 8); /* restore the original query ID */
	f->query[1] = (uint8_t)f->parsed.id;
	send_rcode(f->sandbox, (struct sockaddr *)&f->client, f->query, &f->parsed,
		   rcode_if_unanswered(&f->parsed));
	forwarded_query_close(f);
}

static void forwarded_query_on_timer(struct sw_timer *t)
{
	forwarded_query_try_next_upstream(container_of(t, struct forwarded_query, timer));
}

static void server_on_alloc(uv_handle_t *h, size_t suggested_size, uv_buf_t *buf)
{
	struct dns_server *server = h->data;

	(void)suggested_size;
	*buf = uv_buf_init(server->recv_buffer, sizeof server->recv_buffer);
}

static void forwarded_query_on_recv(uv_udp_t *udp, ssize_t n, const uv_buf_t *buf,
				    const struct sockaddr *from, unsigned flags)
{
	struct forwarded_query *f = container_of(udp, struct forwarded_query, udp);

	if (n < 0) { /* this upstream server is unreachable */
		forwarded_query_try_next_upstream(f);
		return;
	}
	if (from == NULL || (flags & UV_UDP_PARTIAL) != 0 ||
	    !dns_is_answer_to(f->query, f->query_len, f->parsed.question_end, (uint8_t *)buf->base,
			      (size_t)n))
		return;
	buf->base[0] = (char)(f->parsed.id >> 8);
	buf->base[1] = (char)f->parsed.id;
	send_datagram(f->sandbox, (struct sockaddr *)&f->client, (uint8_t *)buf->base, (size_t)n);
	forwarded_query_close(f);
}

static void forward_query(struct dns_sandbox *sandbox, const uint8_t *query, size_t len,
			  const struct dns_query *q, const struct sockaddr *from)
{
	struct dns_server *server = sandbox->server;
	struct forwarded_query *f;
	uint16_t id;

	refresh_upstreams(server);
	if (!sandbox->may_forward || (sandbox->upstreams == NULL && server->upstreams == NULL) ||
	    !is_below_query_limit(sandbox)) {
		send_rcode(sandbox, from, query, q,
			   is_below_query_limit(sandbox) ? rcode_if_unanswered(q) : DNS_SERVFAIL);
		return;
	}
	f = sw_new(struct forwarded_query);
	f->server = server;
	f->sandbox = sandbox;
	f->parsed = *q;
	f->query = sw_memdup(query, len);
	f->query_len = len;
	memcpy(&f->client, from, sizeof(struct sockaddr_in));
	sw_rand_secure_bytes(&id, sizeof id);
	memcpy(f->query, &id, sizeof id);
	uv_udp_init(server->loop, &f->udp);
	f->udp.data = server;
	sw_timer_init(&f->timer, server->loop, NULL, forwarded_query_on_timer);
	f->n_open_handles = 2;
	server->n_in_flight++;
	sandbox->n_in_flight++;
	sw_list_append(&sandbox->forwarded_queries, &f->link);
	/* With RECVERR, the kernel reports "host unreachable" as well as "port unreachable". */
	uv_udp_bind(&f->udp, (struct sockaddr *)&(struct sockaddr_in){.sin_family = AF_INET},
		    UV_UDP_LINUX_RECVERR);
	uv_udp_recv_start(&f->udp, server_on_alloc, forwarded_query_on_recv);
	forwarded_query_try_next_upstream(f);
}

/* ---- answering a sandbox's queries ---- */

/** Queues a query to be retried. Retries do not extend the deadline. */
static void defer_query(struct dns_sandbox *sandbox, const uint8_t *query, size_t len,
			const struct sockaddr *from, uint64_t deadline_ms)
{
	struct deferred_query *deferred = sw_alloc(sizeof *deferred + len);

	*deferred = (struct deferred_query){
		.sandbox = sandbox, .deadline_ms = deadline_ms, .query_len = len};
	memcpy(&deferred->client, from, sizeof deferred->client);
	memcpy(deferred->query, query, len);
	sandbox->server->n_in_flight++;
	sandbox->n_in_flight++;
	sw_list_append(&sandbox->server->deferred_queries, &deferred->link);
}

static void deferred_query_free(struct deferred_query *deferred)
{
	sw_list_remove(&deferred->link);
	deferred->sandbox->server->n_in_flight--;
	deferred->sandbox->n_in_flight--;
	free(deferred);
}

/** Answers, forwards or defers the query. A query is never deferred beyond `deadline_ms`. */
static void handle_query(struct dns_sandbox *sandbox, const uint8_t *query, size_t len,
			 const struct sockaddr *from, uint64_t deadline_ms)
{
	const struct view *views[NETWORKS_PER_SANDBOX_MAX];
	struct zone_result result;
	struct dns_answer answer = {.ttl = ZONE_TTL_SECONDS};
	struct dns_query q;
	uint8_t out[UDP_ANSWER_MAX_BYTES];
	size_t n_views;

	if (!dns_read_query(query, len, &q)) {
		send_datagram(sandbox, from, out, dns_write_error(query, DNS_FORMERR, out));
		return;
	}
	if (q.opcode != 0) { /* not a standard query */
		send_datagram(sandbox, from, out, dns_write_error(query, DNS_NOTIMP, out));
		return;
	}
	n_views = sandbox->server->get_views(sandbox->server->arg, sandbox->task_id, views,
					     NETWORKS_PER_SANDBOX_MAX);
	switch (zone_lookup(views, n_views, &q, &sandbox->server->rand, &result)) {
	case ZONE_FORWARD:
		forward_query(sandbox, query, len, &q, from);
		return;
	case ZONE_NOT_YET_REACHABLE:
		if (sw_mono_ms() < deadline_ms && is_below_query_limit(sandbox))
			defer_query(sandbox, query, len, from, deadline_ms);
		else
			send_rcode(sandbox, from, query, &q, DNS_SERVFAIL);
		return;
	case ZONE_ANSWER:
		break;
	}
	answer.addresses = result.addresses;
	answer.n_addresses = result.n_addresses;
	answer.ptr_name = result.ptr_name[0] != 0 ? result.ptr_name : NULL;
	send_datagram(sandbox, from, out,
		      dns_write_answer(query, &q, &answer, out,
				       q.udp_size < UDP_ANSWER_MAX_BYTES ? q.udp_size
									 : UDP_ANSWER_MAX_BYTES));
}

void dns_server_retry_deferred_queries(struct dns_server *server)
{
	struct sw_list to_retry;

	sw_list_init(&to_retry);
	for (struct sw_list *l; (l = sw_list_pop(&server->deferred_queries)) != NULL;)
		sw_list_append(&to_retry, l);
	sw_list_each_safe (l, &to_retry) {
		struct deferred_query *deferred = sw_list_entry(l, struct deferred_query, link);

		handle_query(deferred->sandbox, deferred->query, deferred->query_len,
			     (struct sockaddr *)&deferred->client, deferred->deadline_ms);
		deferred_query_free(deferred);
	}
}

static void sandbox_on_recv(uv_udp_t *udp, ssize_t n, const uv_buf_t *buf,
			    const struct sockaddr *from, unsigned flags)
{
	const uint8_t *p = (const uint8_t *)buf->base;

	if (n < DNS_HEADER_SIZE || from == NULL || (flags & UV_UDP_PARTIAL) != 0 ||
	    (p[2] & 0x80) != 0) /* the QR flag: a response, not a query */
		return;
	handle_query(container_of(udp, struct dns_sandbox, udp), p, (size_t)n, from,
		     sw_mono_ms() + DEFER_MAX_MS);
}

struct dns_sandbox *dns_sandbox_open(struct dns_server *server, uint64_t task_id, int udp_fd,
				     char *const *upstreams, bool may_forward)
{
	struct dns_sandbox *sandbox = sw_new(struct dns_sandbox);

	sandbox->server = server;
	sandbox->task_id = task_id;
	sandbox->may_forward = may_forward;
	sw_list_init(&sandbox->forwarded_queries);
	for (; upstreams != NULL && *upstreams != NULL; upstreams++)
		sandbox->upstreams = sw_strv_add(sandbox->upstreams, *upstreams);
	uv_udp_init(server->loop, &sandbox->udp);
	sandbox->udp.data = server;
	uv_udp_open(&sandbox->udp, udp_fd);
	uv_udp_recv_start(&sandbox->udp, server_on_alloc, sandbox_on_recv);
	server->n_sandboxes++;
	return sandbox;
}

static void sandbox_on_close(uv_handle_t *h)
{
	struct dns_sandbox *sandbox = container_of((uv_udp_t *)h, struct dns_sandbox, udp);
	struct dns_server *server = h->data;

	sw_strv_free(sandbox->upstreams);
	free(sandbox);
	server->n_sandboxes--;
	server_free_if_unused(server);
}

void dns_sandbox_close(struct dns_sandbox *sandbox)
{
	sw_list_each_safe (l, &sandbox->forwarded_queries)
		forwarded_query_close(sw_list_entry(l, struct forwarded_query, link));
	sw_list_each_safe (l, &sandbox->server->deferred_queries) {
		struct deferred_query *deferred = sw_list_entry(l, struct deferred_query, link);

		if (deferred->sandbox == sandbox)
			deferred_query_free(deferred);
	}
	uv_close((uv_handle_t *)&sandbox->udp, sandbox_on_close);
}
