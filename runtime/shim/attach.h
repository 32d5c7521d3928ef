/**
 * The protocol between the agent and a container's shim (its parent process) for attaching a client
 * to the container's input and output. Neither side waits for the other.
 *
 * For the input, the agent takes a copy of the shim's descriptor ATTACH_INPUT_FD (pidfd_getfd): a
 * pipe, or the terminal. For the output, it sends a one-byte datagram, with non-blocking pipes for
 * stdout and stderr, to the socket in the container's folder.
 */
#pragma once

#define ATTACH_SOCKET "attach.sock"

enum { ATTACH_INPUT_FD = 63 }; /* above all of the shim's other descriptors */

/* Values of the datagram's single byte. */
enum {
	ATTACH_KEEP_INPUT = 'k',
	ATTACH_CLOSE_INPUT = 'c', /* the input ends when the agent closes its copy */
};
