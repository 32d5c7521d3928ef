#include "cli/buildkit/session.h"

#include "base/mem.h"
#include "cli/image/build_ssh.h"
#include "proto/msg.h"

enum { SESSION_POLL_MS = 10 };

const struct rpc_method session_files = {"/moby.filesync.v1.FileSync/DiffCopy",
					 &bk__packet__descriptor, &bk__packet__descriptor,
					 RPC_BIDI};
const struct rpc_method session_credentials = {"/moby.filesync.v1.Auth/Credentials",
					       &bk__ref__descriptor, &bk__credentials__descriptor};
const struct rpc_method session_secret = {"/moby.buildkit.secrets.v1.Secrets/GetSecret",
					  &bk__ref__descriptor, &bk__secret__descriptor};
const struct rpc_method session_ssh_check = {"/moby.sshforward.v1.SSH/CheckAgent",
					     &bk__ref__descriptor, &bk__empty__descriptor};

struct wanted {
	struct client_link *link;
	const char *session;
};

static struct rpc_channel *find_channel(void *arg, struct sw_error *err)
{
	const struct wanted *w = arg;
	struct rpc_channel *channel = w->link->find_session(w->link, w->session);

	if (channel == NULL)
		sw_fail(err, SW_ENOTFOUND, "the session is not open");
	return channel;
}

int session_call(struct client_link *l, const char *session, const struct rpc_method *method,
		 const ProtobufCMessage *request, struct sw_error *err)
{
	struct wanted wanted = {l, session};
	const struct rpc_dialing dialing = {find_channel, &wanted, method, request};

	/* The loop cancels the build if the session takes too long to open. */
	while (rpc_blocking_dial(&l->thread.call, &dialing, NULL) != 0)
		if (rpc_thread_poll(&l->thread, -1, 0, SESSION_POLL_MS) == SW_ECANCELED)
			return sw_fail(err, SW_ECANCELED, "the build was canceled");
	return 0;
}

int session_ask(struct client_link *l, const char *session, const struct rpc_method *method,
		const char *text, void *ret, struct sw_error *err)
{
	sw_automsg ProtobufCMessage *reply = NULL, *extra = NULL;
	Bk__Ref request = BK__REF__INIT;
	int rc;

	request.id = (char *)text;
	rc = session_call(l, session, method, &request.base, err);
	if (rc == 0)
		rc = rpc_blocking_receive(&l->thread.call, &reply, err);
	if (rc == 0) /* the status follows the reply */
		rc = rpc_blocking_receive(&l->thread.call, &extra, err);
	if (rc == 0)
		*(void **)ret = reply != NULL ? take_ptr(&reply) : msg_new(method->reply_type);
	return rc;
}

bool session_ask_ssh_agent(struct client_link *l, const char *session, const char *id,
			   struct sw_buf *message)
{
	/* Its messages are plain bytes, which is the same on the wire as a secret. */
	struct rpc_method method = {"/moby.sshforward.v1.SSH/ForwardAgent", &bk__secret__descriptor,
				    &bk__secret__descriptor, RPC_BIDI};
	char *headers[] = {"buildkit.ssh.id", (char *)id, NULL};
	Bk__Secret request = BK__SECRET__INIT;
	bool is_open;

	method.headers = headers;
	request.data = (ProtobufCBinaryData){message->len, (uint8_t *)message->data};
	is_open = session_call(l, session, &method, NULL, NULL) == 0 &&
		  rpc_blocking_send(&l->thread.call, &request.base, NULL) == 0;
	sw_buf_reset(message);
	while (is_open && !build_ssh_is_complete(message)) {
		sw_automsg Bk__Secret *part = NULL;

		is_open = rpc_blocking_receive(&l->thread.call, &part, NULL) == 0 && part != NULL &&
			  part->data.len > 0 &&
			  sw_buf_add(message, part->data.data, part->data.len);
	}
	rpc_blocking_hang_up(&l->thread.call); /* the call must not outlive `method` */
	return is_open;
}
