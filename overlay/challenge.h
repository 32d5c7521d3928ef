/**
 * Provokes a TCP client into sending a packet on a connection that it believes to be open, so that
 * we can answer with a valid reset. We send the client a packet that the connection can't accept (a
 * second SYN-ACK), and the client's kernel replies with an ACK that reveals the current sequence
 * numbers (RFC 5961, "challenge ACK"). Our packet does not affect this host's connection tracking.
 */
#pragma once

#include <netinet/in.h>

/** The two ends of the connection. All members are in network byte order. */
struct challenge {
	in_addr_t server, client;
	in_port_t server_port, client_port;
};

/**
 * Sends the packet on the raw socket *fd. If *fd is -1, a socket is first opened in the calling
 * thread's network namespace. Failures are ignored.
 */
void challenge_send(int *fd, const struct challenge *c);
/** Closes the socket that challenge_send opened. `fd` may be -1. */
void challenge_close_socket(int fd);
