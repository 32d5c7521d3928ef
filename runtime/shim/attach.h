/**
 * The protocol for attaching a client to a container's input and output. The agent talks to the
 * shim, which is the container's parent process.
 *
 * To attach to the input, the agent uses pidfd_getfd to copy the shim's descriptor ATTACH_INPUT_FD
 * (a pipe or the terminal). To attach to the output, the agent sends a one-byte datagram to
 * ATTACH_SOCKET in the container's directory. The datagram carries the write ends of two
 * non-blocking pipes, for stdout and stderr. The shim sends no reply.
 */
#pragma once

#define ATTACH_SOCKET "attach.sock"

enum { ATTACH_INPUT_FD = 63 }; /* higher than all of the shim's other descriptors */

/* Values of the datagram's single byte. */
enum {
	ATTACH_KEEP_INPUT = 'k',  /* the input stays open for later clients */
	ATTACH_CLOSE_INPUT = 'c', /* the input ends when the agent closes its descriptor */
};
