/**
 * The resolver at 127.0.0.11:53 in every sandbox (a container's network namespace). It resolves the
 * names on the sandbox's networks, using this node's views of those networks (view.h), and forwards
 * all other queries to upstream servers, using sockets in the host's namespace. It runs entirely on
 * the event loop's thread.
 *
 * A query for a name inside the cluster is answered once one of the name's addresses is reachable.
 * Until then, the query is deferred, for a few seconds at most.
 */
#pragma once

#include "base/loop.h"
#include "overlay/view.h"

struct dns_server;
struct dns_sandbox;

/** Stores the views of the task's networks in `ret` and returns how many there are. */
typedef size_t dns_views_fn(void *arg, uint64_t task_id, const struct view **ret, size_t max);

/**
 * `upstreams` is NULL-terminated, or NULL to use the servers in /etc/resolv.conf. The server holds
 * a reference to `closer` until it is freed, so that the caller can wait for it to finish closing.
 */
struct dns_server *dns_server_new(uv_loop_t *loop, struct sw_closer *closer, char *const *upstreams,
				  dns_views_fn *get_views, void *arg);
/** Retries the deferred queries. Call it once a second, and whenever addresses become reachable. */
void dns_server_retry_deferred(struct dns_server *server);
/** Call this after every dns_sandbox of the server has been closed. */
void dns_server_close(struct dns_server *server);

/**
 * Starts answering one sandbox's queries on the socket `udp_fd`, and takes ownership of the socket.
 * `may_forward` allows queries to go upstream; it is false for sandboxes without external access.
 * `upstreams` is copied; if it is NULL, the server's list is used.
 */
struct dns_sandbox *dns_sandbox_open(struct dns_server *server, uint64_t task_id, int udp_fd,
				     char *const *upstreams, bool may_forward);
void dns_sandbox_close(struct dns_sandbox *sandbox);
