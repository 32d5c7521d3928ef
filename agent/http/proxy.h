/**
 * Runs HAProxy, and keeps it in step with a view. Everything that a later agent needs to take over
 * is in one directory, which must not be on a disk, because it holds keys. These calls block; use
 * them from one thread at a time.
 */
#pragma once

#include "agent/http/access_log.h"
#include "agent/http/route_map.h"
#include "base/error.h"
#include "proto/routing.pb-c.h"

struct proxy;

/** Takes over what an earlier agent left in `dir`. `epoll_fd` is told when a process ends. */
struct proxy *proxy_open(const char *dir, int epoll_fd, struct access_log *log);
/** `view` is complete. The proxy takes it over. */
void proxy_set_view(struct proxy *p, Pb__HttpView *owned_view);
/** Copies the result of route_map_build_tasks. Until then, a running proxy keeps what it has. */
void proxy_set_tasks(struct proxy *p, const struct route_map *tasks);
/** Starts, replaces, updates or stops the processes. For `epoch`, see route_map_set_epoch. */
int proxy_reconcile(struct proxy *p, uint64_t epoch, bool is_ready,
		    struct sw_error *err) SW_MUST_CHECK;
/** Kills the proxy if it fails admin_check_proxy once more. proxy_reconcile starts the next one. */
void proxy_kill_if_sick(struct proxy *p);
bool proxy_is_running(const struct proxy *p);
/** Gets the ports that are open for plain and for secure requests, or zeros unless both are. */
void proxy_get_ports(const struct proxy *p, uint16_t ret[2]);
bool proxy_is_needed(const struct proxy *p);
