/**
 * The sockets of the Docker API, docker.sock and docker-ro.sock. The agent only keeps them open. On
 * the first connection, it starts swarm-dockerd, which serves them and exits when it is idle.
 *
 * A container that mounts a socket is bound to its inode, and would be cut off if a restarted agent
 * recreated the socket. Therefore swarm-dockerd keeps running as long as there is such a container,
 * and a restarted agent takes the sockets back from swarm-dockerd.
 */
#pragma once

#include "agent/agent.h"
#include "proto/types.pb-c.h"

/** A single instance lasts for the life of the program; the options must last as long. */
struct docker_socket;

int docker_socket_open(uv_loop_t *loop, const struct agent_options *o, struct docker_socket **ret,
		       struct sw_error *err) SW_MUST_CHECK;
/**
 * Call this for a container's mount before the container is created. If the source is Docker's
 * socket and the host has none, the mount is changed to use our socket. A mount of one of our
 * sockets starts swarm-dockerd.
 */
void docker_socket_prepare_mount(struct docker_socket *d, Pb__Mount *m);
