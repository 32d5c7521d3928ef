/**
 * The protocol by which the agent attaches a client to a container's first process. Neither side
 * waits for the other.
 *
 * For the input, the agent takes a copy of the shim's descriptor ATTACH_INPUT_FD (pidfd_getfd): a
 * pipe, or the terminal. For the output, it sends a one-byte datagram, with two non-blocking pipes,
 * to the socket in the container's folder.
 */
#pragma once

#define ATTACH_SOCKET "attach.sock"

enum { ATTACH_INPUT_FD = 63 }; /* above all of the shim's other descriptors */

/* Values of the datagram's single byte. */
enum {
	ATTACH_KEEP_INPUT = 'k',
	ATTACH_CLOSE_INPUT = 'c', /* the input ends when the agent closes its copy */
};
