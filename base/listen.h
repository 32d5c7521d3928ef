/** Creates listening sockets, which are non-blocking and are closed on exec. */
#pragma once

#include "base/error.h"

#include <sys/socket.h>

/** Parses an address such as "127.0.0.1:80" or "[::1]:80". */
int sw_parse_listen_address(const char *address, struct sockaddr_storage *ret,
			    struct sw_error *err) SW_MUST_CHECK;
/** Listens on a TCP address. If the port is 0, the kernel chooses a free one. */
int sw_listen_tcp(const char *address, int *ret_fd, struct sw_error *err) SW_MUST_CHECK;
/**
 * Listens at `path`, replacing any socket that is already there. The caller removes the socket file
 * after use.
 */
int sw_listen_unix(const char *path, unsigned mode, int *ret_fd,
		   struct sw_error *err) SW_MUST_CHECK;
/** Returns the port of a TCP socket, or 0 for a Unix socket or on failure. */
int sw_socket_port(int fd);
