/**
 * The sockets of the Docker API, docker.sock and docker-ro.sock. The agent only holds them: at the
 * first connection it starts swarm-dockerd, which serves them and exits when it is idle.
 *
 * A container that mounts a socket is bound to its inode, and would be cut off if a restarted agent
 * recreated the socket. Therefore swarm-dockerd keeps running as long as there is such a container,
 * and a restarted agent takes the sockets back from swarm-dockerd.
 */
#pragma once

#include "agent/agent.h"
#include "proto/types.pb-c.h"

/** A single instance lasts for the life of the program, and so must its options. */
struct docker_socket;

int docker_socket_open(uv_loop_t *loop, const struct agent_options *o, struct docker_socket **ret,
		       struct sw_error *err) SW_MUST_CHECK;
/**
 * Call this before a container gets the mount. If the mount names Docker's socket and the host has
 * none, our socket is used instead.
 */
void docker_socket_mount(struct docker_socket *d, Pb__Mount *m);
