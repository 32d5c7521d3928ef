/** Serves Peer.Adopt: this node's part in moving a project from or to a Docker engine on its host. */
#pragma once

#include "agent/call/call.h"
#include "agent/image/images.h"

/** Everything referenced here must outlive the server. */
struct adopt_env {
	const char *engine_socket; /* NULL if Docker may not be used */
	const struct call_env *calls;
	const struct images_env *images;
};

/** `arg` points to a struct adopt_env. Once begun, an action runs to its end even without a caller. */
void adopt_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
