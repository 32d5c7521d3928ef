/**
 * The resolver at 127.0.0.11:53 in every sandbox (a container's network namespace). Each network
 * has a view, which lists its services and tasks. The resolver looks up names in the views of the
 * sandbox's networks. It forwards queries for all other names to upstream servers: to the host's
 * from the host's network namespace, and to the container's own from the sandbox. It runs entirely
 * on the event loop's thread.
 *
 * A new task's address is not reachable until this node has installed network rules for it. If a
 * queried name has no reachable address yet, the resolver defers the query for up to a few seconds.
 */
#pragma once

#include "base/loop.h"
#include "overlay/model/view.h"

struct dns_server;
struct dns_sandbox;

/** Stores the views of the task's networks in `ret`, and returns the number of views. */
typedef size_t dns_get_views_fn(void *arg, uint64_t task_id, const struct view **ret, size_t max);

/**
 * `upstreams` is a NULL-terminated list. If it is NULL, the servers in /etc/resolv.conf are used.
 * The new dns_server holds a reference on `refcount` for its whole lifetime, so the caller can wait
 * for the server to finish closing.
 */
struct dns_server *dns_server_new(uv_loop_t *loop, struct sw_refcount *refcount,
				  char *const *upstreams, dns_get_views_fn *get_views, void *arg);
/** Retries the deferred queries. Call it once a second, and whenever addresses become reachable. */
void dns_server_retry_deferred_queries(struct dns_server *server);
/** Call this after every dns_sandbox of the server has been closed. */
void dns_server_close(struct dns_server *server);

/**
 * Starts answering one sandbox's queries on the socket `udp_fd`, and takes ownership of the socket.
 * `may_forward` allows queries from the host; it is false for sandboxes without external access.
 * `upstreams` is copied; if it is NULL, the server's list is used.
 */
struct dns_sandbox *dns_sandbox_open(struct dns_server *server, uint64_t task_id, int udp_fd,
				     char *const *upstreams, bool may_forward);
/** Also answers queries on a TCP socket, which must be bound. Call this at most once. */
void dns_sandbox_listen(struct dns_sandbox *sandbox, int owned_tcp_fd);
/** Says whether the sandbox's task has yet to pass its health check. */
void dns_sandbox_set_starting(struct dns_sandbox *sandbox, bool is_starting);
/** Sets zone_client.owns_names. */
void dns_sandbox_set_owns_names(struct dns_sandbox *sandbox, bool owns_names);
void dns_sandbox_close(struct dns_sandbox *sandbox);
