/**
 * The sockets of the Docker API, docker.sock and docker-ro.sock. The agent only keeps them open. On
 * the first connection, it starts swarm-dockerd, which serves the API on them and exits when idle.
 *
 * A container that mounts a socket is tied to that socket's inode, and would be cut off if a
 * restarted agent recreated the socket. Therefore swarm-dockerd keeps running as long as there is
 * such a container, and a restarted agent takes the sockets back from swarm-dockerd.
 */
#pragma once

#include "agent/agent.h"
#include "proto/types.pb-c.h"

/**
 * A single instance lasts for the life of the program. It keeps a pointer to the agent's options,
 * which must stay valid.
 */
struct docker_socket;

int docker_socket_open(uv_loop_t *loop, const struct agent_options *o, struct docker_socket **ret,
		       struct sw_error *err) SW_MUST_CHECK;
/**
 * Call this for each of a container's mounts before creating the container. If the source is
 * Docker's usual socket path and nothing exists there, the mount is changed to use our socket. If
 * the mount then refers to one of our sockets, swarm-dockerd is started.
 */
void docker_socket_prepare_mount(struct docker_socket *d, Pb__Mount *m);
