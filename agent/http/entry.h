/**
 * Makes this node an entry for HTTP and HTTPS: follows the views that managers send, and has the
 * proxy apply them on another thread. It also keeps the node fit to be the entry node
 * (docs/operate/entry.md). Without routes or entry settings, it has no process, thread or timer.
 *
 * The agent has one entry, which is never freed.
 */
#pragma once

#include "agent/cluster/session.h"
#include "agent/http/access_log.h"
#include "base/self_check.h"
#include "overlay/net.h"
#include "runtime/image/pull.h"

struct http_entry;

struct http_entry_env {
	uv_loop_t *loop;
	const char *run_dir;
	struct session *session;
	bool enabled;
	struct host_networking *const *net; /* *net is NULL while this node is not in a cluster */
	struct access_log *access_log;
	struct img_store *images;
	struct img_puller *puller;
};

/** Takes over a proxy that is running already. */
struct http_entry *http_entry_new(const struct http_entry_env *env);
void http_entry_describe(const struct http_entry *e, Pb__NodeDescription *d);
/** Gives the ports that routes need here, for HTTP and HTTPS. Both are 0 with "http = off". */
void http_entry_get_wanted_ports(const struct http_entry *e, uint32_t ret_ports[2]);
void http_entry_on_assignments(struct http_entry *e, const Pb__Assignments *assignments);
/**
 * Acknowledges a view of the ingress network, once the proxy has given up its kept connections.
 * They may lead to a task that the acknowledgment allows to stop.
 */
void http_entry_ack_ingress(struct http_entry *e, uint64_t version);
/** Stops the proxy, deletes its keys, and removes the entry addresses. May call `cb` at once. */
void http_entry_stop(struct http_entry *e, void (*cb)(void *arg), void *arg);

/** Tells balancers that this node is not ready, until the agent restarts. It goes on serving. */
void http_entry_begin_shutdown(struct http_entry *e);
/** Calls `cb` once balancers and the entry hook have had their time to move the visitors away. */
void http_entry_finish_shutdown(struct http_entry *e, void (*cb)(void *arg), void *arg);

/** The work and the remedy of the proxy's self-check. Neither touches a disk. */
void http_entry_check_proxy(void *entry, struct sw_check *c);
void http_entry_replace_proxy(void *entry);
