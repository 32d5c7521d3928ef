/**
 * The resolver at 127.0.0.11:53 in every sandbox. It answers from the views of the sandbox's
 * networks, and forwards all other queries to upstream servers from the host's namespace. It runs
 * on a single loop thread.
 *
 * A query for a name inside the cluster is answered once its address is reachable. Until then, the
 * query is deferred, for a few seconds at most.
 */
#pragma once

#include "base/loop.h"
#include "overlay/view.h"

struct dns_server;
struct dns_box;

/** Stores the views of the task's networks in `ret` and returns how many there are. */
typedef size_t dns_views_fn(void *arg, uint64_t task_id, const struct view **ret, size_t max);

/**
 * `upstreams` is NULL-terminated, or NULL to use the servers in /etc/resolv.conf. Holds the closer.
 */
struct dns_server *dns_server_new(uv_loop_t *loop, struct sw_closer *closer, char *const *upstreams,
				  dns_views_fn *views, void *arg);
/** Retries the deferred queries. Call it when addresses become reachable, and once a second. */
void dns_server_retry_deferred(struct dns_server *d);
/** Call this after every dns_box of the server has been closed. */
void dns_server_close(struct dns_server *d);

/**
 * Takes ownership of the UDP socket. `forward` is false for sandboxes without egress. `upstreams`
 * is copied and may be NULL.
 */
struct dns_box *dns_box_open(struct dns_server *d, uint64_t task_id, int udp,
			     char *const *upstreams, bool forward);
void dns_box_close(struct dns_box *b);
