/** How a build's thread reaches its client. It makes one call to a session at a time. */
#pragma once

#include "base/buf.h"
#include "proto/buildkit.pb-c.h"
#include "proto/rpc/blocking.h"

struct client_link {
	struct rpc_thread thread;   /* its call is the one to a session */
	struct rpc_blocking status; /* the client's Status call, which carries the progress */
	/** Runs on the loop. Returns NULL if the client has yet to open the session. */
	struct rpc_channel *(*find_session)(struct client_link *l, const char *id);
};

extern const struct rpc_method session_files, session_credentials, session_secret,
	session_ssh_check;

/** Begins a call as l->thread.call. `request` is NULL for a streaming call. */
int session_call(struct client_link *l, const char *session, const struct rpc_method *method,
		 const ProtobufCMessage *request, struct sw_error *err) SW_MUST_CHECK;
/** Makes a unary call whose request is one string. The caller frees the reply at `ret`. */
int session_ask(struct client_link *l, const char *session, const struct rpc_method *method,
		const char *text, void *ret, struct sw_error *err) SW_MUST_CHECK;
/** Does what build_ssh_agent_ask does, with the client's agent `id`. */
bool session_ask_ssh_agent(struct client_link *l, const char *session, const char *id,
			   struct sw_buf *message);
