/*
 * The DNS resolver for containers. It listens on UDP and TCP in each sandbox (a container's
 * network namespace). Names inside the cluster are looked up in views, which list the services and
 * tasks of each network. Other queries are forwarded to upstream servers.
 */
#include "overlay/dns/dns_server.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/dns/dns_forward.h"
#include "overlay/dns/dns_tcp.h"
#include "overlay/dns/dns_zone.h"
#include "overlay/dns/resolv_conf.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

enum {
	DEFER_MAX_MS = 3000,  /* must be under five seconds, because clients retry after that */
	IN_FLIGHT_MAX = 1024, /* forwarded and deferred queries, summed over all sandboxes */
	BUSY_THRESHOLD = 8,   /* a sandbox with at least this many queries in flight is busy */
	NETWORKS_PER_SANDBOX_MAX = 64,
	UDP_ANSWER_MAX_BYTES = 4096,
	TCP_ANSWER_MAX_BYTES = 8192, /* enough for ZONE_ADDRESSES_MAX addresses */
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
	struct zone_client task;
	uv_udp_t udp;
	int udp_fd;          /* owned by `udp` */
	struct dns_tcp *tcp; /* NULL until dns_sandbox_listen */
	struct sw_list forwarded_queries;
	unsigned n_in_flight; /* forwarded and deferred queries */
	char **upstreams;
	bool may_forward, closing;
};

/* The sender of a query. */
struct dns_client {
	uint64_t tcp_connection_id; /* 0 if the query came over UDP */
	struct sockaddr_in udp_address;
};

/* A query forwarded to the upstream servers, over the same protocol that the client used. */
struct forwarded_query {
	struct sw_list link; /* in dns_sandbox.forwarded_queries */
	struct dns_sandbox *sandbox;
	struct dns_client client;
	struct dns_forward *forward;
};

/* A query whose answer is delayed, because the name's addresses are not reachable yet. */
struct deferred_query {
	struct sw_list link;
	struct dns_sandbox *sandbox;
	uint64_t deadline_ms; /* on the monotonic clock */
	struct dns_client client;
	size_t query_len;
	uint8_t query[];
};

static char **read_resolv_conf(void)
{
	sw_auto(resolv_conf) struct resolv_conf conf = resolv_conf_read(RESOLV_CONF_PATH);

	return take_ptr(&conf.servers);
}

/*
 * Rereads /etc/resolv.conf if it has changed. The host's name servers may change at any time
 * because of DHCP, a VPN, or a network that comes up late.
 */
static void refresh_upstreams(struct dns_server *server)
{
	struct stat st;

	if (!server->uses_resolv_conf || stat(RESOLV_CONF_PATH, &st) < 0 ||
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
 * Whether the sandbox may have another query in flight. Once the server has IN_FLIGHT_MAX / 2
 * queries in flight, it takes no more from busy sandboxes, so that they can't starve the others.
 */
static bool is_below_query_limit(const struct dns_sandbox *sandbox)
{
	return sandbox->server->n_in_flight <
	       (sandbox->n_in_flight < BUSY_THRESHOLD ? IN_FLIGHT_MAX : IN_FLIGHT_MAX / 2);
}

/* ---- sending answers ---- */

static void send_answer(struct dns_sandbox *sandbox, const struct dns_client *client, uint8_t *p,
			size_t n)
{
	uv_buf_t buf = uv_buf_init((char *)p, (unsigned)n);

	if (client->tcp_connection_id != 0) {
		dns_tcp_send(sandbox->tcp, client->tcp_connection_id, p, n);
		return;
	}
	/* If the answer can't be sent at once, it is dropped. The client will retry. */
	uv_udp_try_send(&sandbox->udp, &buf, 1, (const struct sockaddr *)&client->udp_address);
}

static void send_rcode(struct dns_sandbox *sandbox, const struct dns_client *client,
		       const uint8_t *query, const struct dns_query *q, uint8_t rcode)
{
	struct dns_answer a = {.rcode = rcode};
	uint8_t out[DNS_DEFAULT_UDP_SIZE];

	send_answer(sandbox, client, out, dns_write_answer(query, q, &a, out, sizeof out));
}

/* ---- forwarding ---- */

static void forwarded_query_close(struct forwarded_query *f)
{
	f->sandbox->n_in_flight--;
	f->sandbox->server->n_in_flight--;
	sw_list_remove(&f->link);
	dns_forward_close(f->forward);
	free(f);
}

static void forwarded_query_on_answer(void *arg, uint8_t *p, size_t n)
{
	struct forwarded_query *f = arg;

	send_answer(f->sandbox, &f->client, p, n);
	forwarded_query_close(f);
}

static void forward_query(struct dns_sandbox *sandbox, const uint8_t *query, size_t len,
			  const struct dns_query *q, const struct dns_client *client)
{
	struct dns_server *server = sandbox->server;
	struct dns_forward_request request = {
		.query = query,
		.query_len = len,
		.parsed = q,
		.over_tcp = client->tcp_connection_id != 0,
		.servers = sandbox->upstreams,
		.sandbox_fd = -1,
		.may_use_host = sandbox->may_forward,
		.recv_buffer = uv_buf_init(server->recv_buffer, sizeof server->recv_buffer),
		.on_answer = forwarded_query_on_answer};
	struct forwarded_query *f;

	if (sandbox->upstreams != NULL) {
		request.sandbox_fd = sandbox->udp_fd;
	} else if (sandbox->may_forward) {
		refresh_upstreams(server);
		request.servers = server->upstreams;
	}
	if (request.servers == NULL || !is_below_query_limit(sandbox)) {
		send_rcode(sandbox, client, query, q,
			   is_below_query_limit(sandbox) ? dns_forward_failure_rcode(q)
							 : DNS_SERVFAIL);
		return;
	}
	request.arg = f = sw_new(struct forwarded_query);
	f->sandbox = sandbox;
	f->client = *client;
	server->n_in_flight++;
	sandbox->n_in_flight++;
	sw_list_append(&sandbox->forwarded_queries, &f->link);
	f->forward = dns_forward_start(server->loop, server->refcount, &request);
}

/* ---- answering a sandbox's queries ---- */

/* Queues a query to be retried. Retries do not extend the deadline. */
static void defer_query(struct dns_sandbox *sandbox, const uint8_t *query, size_t len,
			const struct dns_client *client, uint64_t deadline_ms)
{
	struct deferred_query *deferred = sw_alloc(sizeof *deferred + len);

	*deferred = (struct deferred_query){.sandbox = sandbox,
					    .deadline_ms = deadline_ms,
					    .client = *client,
					    .query_len = len};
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

static size_t answer_size_limit(const struct dns_client *client, const struct dns_query *q)
{
	if (client->tcp_connection_id != 0)
		return TCP_ANSWER_MAX_BYTES;
	return q->udp_size < UDP_ANSWER_MAX_BYTES ? q->udp_size : UDP_ANSWER_MAX_BYTES;
}

/* Answers, forwards or defers the query. A query is never deferred beyond `deadline_ms`. */
static void handle_query(struct dns_sandbox *sandbox, const uint8_t *query, size_t len,
			 const struct dns_client *client, uint64_t deadline_ms)
{
	const struct view *views[NETWORKS_PER_SANDBOX_MAX];
	struct zone_result result;
	struct dns_answer answer = {.ttl = ZONE_TTL_SECONDS};
	struct dns_query q;
	uint8_t out[TCP_ANSWER_MAX_BYTES];
	size_t n_views;

	if ((query[2] & 0x80) != 0) /* the QR flag: a response, not a query */
		return;
	if (!dns_read_query(query, len, &q)) {
		send_answer(sandbox, client, out, dns_write_error(query, DNS_FORMERR, out));
		return;
	}
	if (q.opcode != 0) { /* not a standard query */
		send_answer(sandbox, client, out, dns_write_error(query, DNS_NOTIMP, out));
		return;
	}
	n_views = sandbox->server->get_views(sandbox->server->arg, sandbox->task.task_id, views,
					     NETWORKS_PER_SANDBOX_MAX);
	switch (zone_lookup(views, n_views, &sandbox->task, &q, &sandbox->server->rand, &result)) {
	case ZONE_FORWARD:
		forward_query(sandbox, query, len, &q, client);
		return;
	case ZONE_NOT_YET_REACHABLE:
		if (sw_mono_ms() < deadline_ms && is_below_query_limit(sandbox))
			defer_query(sandbox, query, len, client, deadline_ms);
		else
			send_rcode(sandbox, client, query, &q, DNS_SERVFAIL);
		return;
	case ZONE_ANSWER:
		break;
	}
	answer.addresses = result.addresses;
	answer.n_addresses = result.n_addresses;
	answer.ptr_name = result.ptr_name[0] != 0 ? result.ptr_name : NULL;
	send_answer(sandbox, client, out,
		    dns_write_answer(query, &q, &answer, out, answer_size_limit(client, &q)));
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
			     &deferred->client, deferred->deadline_ms);
		deferred_query_free(deferred);
	}
}

static void server_on_alloc(uv_handle_t *h, size_t suggested_size, uv_buf_t *buf)
{
	struct dns_server *server = h->data;

	(void)suggested_size;
	*buf = uv_buf_init(server->recv_buffer, sizeof server->recv_buffer);
}

static void sandbox_on_recv(uv_udp_t *udp, ssize_t n, const uv_buf_t *buf,
			    const struct sockaddr *from, unsigned flags)
{
	struct dns_client client = {0};

	if (n < DNS_HEADER_SIZE || from == NULL || (flags & UV_UDP_PARTIAL) != 0)
		return;
	memcpy(&client.udp_address, from, sizeof client.udp_address);
	handle_query(container_of(udp, struct dns_sandbox, udp), (const uint8_t *)buf->base,
		     (size_t)n, &client, sw_mono_ms() + DEFER_MAX_MS);
}

static void sandbox_on_tcp_query(void *arg, uint64_t connection_id, const uint8_t *p, size_t n)
{
	handle_query(arg, p, n, &(struct dns_client){.tcp_connection_id = connection_id},
		     sw_mono_ms() + DEFER_MAX_MS);
}

struct dns_sandbox *dns_sandbox_open(struct dns_server *server, uint64_t task_id, int udp_fd,
				     char *const *upstreams, bool may_forward)
{
	struct dns_sandbox *sandbox = sw_new(struct dns_sandbox);

	sandbox->server = server;
	sandbox->task.task_id = task_id;
	sandbox->udp_fd = udp_fd;
	sandbox->may_forward = may_forward;
	sw_list_init(&sandbox->forwarded_queries);
	for (; upstreams != NULL && *upstreams != NULL; upstreams++)
		if (!sw_streq(*upstreams, "127.0.0.11")) /* the resolver would ask itself */
			sandbox->upstreams = sw_strv_add(sandbox->upstreams, *upstreams);
	uv_udp_init(server->loop, &sandbox->udp);
	sandbox->udp.data = server;
	uv_udp_open(&sandbox->udp, udp_fd);
	uv_udp_recv_start(&sandbox->udp, server_on_alloc, sandbox_on_recv);
	server->n_sandboxes++;
	return sandbox;
}

void dns_sandbox_listen(struct dns_sandbox *sandbox, int owned_tcp_fd)
{
	sandbox->tcp = dns_tcp_new(sandbox->server->loop, sandbox->server->refcount, owned_tcp_fd,
				   sandbox_on_tcp_query, sandbox);
}

void dns_sandbox_set_starting(struct dns_sandbox *sandbox, bool is_starting)
{
	sandbox->task.is_starting = is_starting;
}

void dns_sandbox_set_owns_names(struct dns_sandbox *sandbox, bool owns_names)
{
	sandbox->task.owns_names = owns_names;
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
	dns_tcp_close(sandbox->tcp);
	uv_close((uv_handle_t *)&sandbox->udp, sandbox_on_close);
}
