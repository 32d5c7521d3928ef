/**
 * Lets BuildKit's clients, such as buildx and Compose, use our builder. For a Dockerfile they send no
 * build graph, only options. They also open a session, over which we fetch files, secrets and logins.
 *
 *	server.c    the methods that clients call, and their sessions (on the loop)
 *	job.c       one build (on the loop)
 *	session.c   how the build's thread reaches the session and the client
 *	options.c   turns the client's options into ours, or refuses them
 *	solve.c     fetches the inputs and builds (on the thread)
 *	transfer.c  receives a directory
 *	progress.c  reports the steps
 */
#pragma once

#include "proto/rpc/rpc.h"

struct buildkit;
struct buildkit_session;

struct buildkit_env {
	uv_loop_t *loop;
	const char *run_dir, *builds_dir;
	struct rpc_channel *agent;
	unsigned *n_builds; /* shared with the classic builder */
	unsigned max_builds;
};

/** The result lasts as long as the program. */
struct buildkit *buildkit_new(const struct buildkit_env *env);
/** Serves a client's calls on a connected socket. */
void buildkit_serve(struct buildkit *b, int owned_fd);
/** Registers the socket on which a client serves our calls. Returns NULL if the ID is in use. */
struct buildkit_session *buildkit_session_open(struct buildkit *b, const char *id, int owned_fd);
void buildkit_session_close(struct buildkit_session *s);
