/** A socket through which one step reaches one of the client's ssh agents. A thread serves it. */
#pragma once

#include "runtime/builder/solve.h"

struct ssh_socket;

/** Listens at `path`, which must not exist. `id` must outlive the socket. */
int ssh_socket_open(const struct bld_host *host, const char *id, const char *path,
		    struct ssh_socket **ret, struct sw_error *err) SW_MUST_CHECK;
/** Ends all connections. Afterward, nothing more reaches the agent. `s` may be NULL. */
void ssh_socket_close(struct ssh_socket *s);
