/**
 * Makes a TCP client send a packet on a connection that it believes to be open. We send the client
 * a packet that the connection can't accept (a second SYN-ACK), which its kernel answers with the
 * state of the connection (RFC 5961, "challenge ACK"). Connection tracking ignores the packet.
 */
#pragma once

#include <netinet/in.h>

struct challenge { /* `from` is the server, `to` the client; network byte order */
	in_addr_t from, to;
	in_port_t from_port, to_port;
};

/**
 * Sends the packet on the raw socket *fd. If *fd is -1, a socket is first opened in the thread's
 * namespace. Failures are ignored.
 */
void challenge_send(int *fd, const struct challenge *c);
/** Closes the socket that challenge_send opened. `fd` may be -1. */
void challenge_close(int fd);
