/** The ssh agents that a build offers to its steps (--ssh). The keys stay on this host. */
#pragma once

#include "base/buf.h"

#include <stdatomic.h>

enum { BUILD_SSH_MESSAGE_MAX_BYTES = 128 << 10, BUILD_SSH_LENGTH_BYTES = 4 };

struct build_ssh_agent {
	char *socket_path;
	/* If the user has named key files, an agent of our own holds them: */
	char *dir;
	pid_t pid;
	int lifeline_fd; /* the agent ends soon after this is closed, even if we are killed */
};

/**
 * `paths` is a socket, or key files separated by commas, or "" for SSH_AUTH_SOCK. The caller frees
 * `ret`, even after an error.
 */
int build_ssh_agent_open(const char *paths, struct build_ssh_agent *ret,
			 struct sw_error *err) SW_MUST_CHECK;
void build_ssh_agent_fini(struct build_ssh_agent *a);
/** Sends `message`, and replaces it with the reply. Both begin with their length. Blocks. */
bool build_ssh_agent_ask(const struct build_ssh_agent *a, struct sw_buf *message,
			 const atomic_bool *cancel);
/** Whether `message` has as many bytes as its first ones announce. */
bool build_ssh_is_complete(const struct sw_buf *message);
