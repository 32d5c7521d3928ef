/** What server.c and job.c share. */
#pragma once

#include "base/strmap.h"
#include "cli/buildkit/buildkit.h"
#include "proto/buildkit.pb-c.h"

struct buildkit {
	struct buildkit_env env;
	struct rpc_server *server;
	struct sw_strmap sessions; /* ID -> struct buildkit_session */
	struct sw_strmap jobs;     /* the client's name for the build -> struct job */
};

/** Returns NULL if the session is not open. */
struct rpc_channel *buildkit_session_channel(const struct buildkit *b, const char *id);

/* The calls that make up a build. They may arrive in any order. `arg` is the struct buildkit. */
void job_on_solve(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void job_on_status(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void job_on_gateway_solve(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
void job_on_return(struct rpc_stream *s, const ProtobufCMessage *m, void *arg);
