/*
 * The server for test_wire.py, run as "wire_server DIR". It creates a CA and certificates in
 * DIR (ca.pem, worker.pem/.key, manager.pem/.key), prints its port, and serves until its
 * standard input is closed.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "proto/pki/pki.h"
#include "proto/rpc/rpc.h"

#include <stdio.h>
#include <string.h>
#include <wire.pb-c.h>

#define DAY_MS (24LL * 3600 * 1000)

static void die(const struct sw_error *err)
{
	fprintf(stderr, "wire_server: %s\n", err->msg);
	exit(1);
}

static void unary_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)arg;
	rpc_stream_reply(s, m);
}

/* ---- Server stream: sends the same message `count` times ---- */

/* The state of a streaming call. A client stream uses only `count`. */
struct call_state {
	ProtobufCBinaryData data; /* the payload of each message to send */
	uint32_t n_sent;
	uint32_t count; /* messages to send (server stream) or received so far (client stream) */
};

static void send_remaining_messages(struct rpc_stream *s, void *arg)
{
	struct call_state *state = arg;

	for (; state->n_sent < state->count; state->n_sent++) {
		Wire__Msg m = WIRE__MSG__INIT;

		m.data = state->data;
		m.count = state->n_sent + 1;
		if (!rpc_stream_send(s, &m.base))
			return;
	}
	rpc_stream_finish(s, NULL);
}

static void stream_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct call_state *state = arg;

	(void)s, (void)status;
	free(state->data.data);
	free(state);
}

static const struct rpc_stream_ops server_stream_ops = {.on_writable = send_remaining_messages,
							.on_end = stream_on_end};

static void server_stream_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Wire__Msg *request = (const Wire__Msg *)m;
	struct call_state *state = sw_new(struct call_state);

	(void)arg;
	state->count = request->count;
	if (request->data.len > 0)
		state->data.data = sw_memdup(request->data.data, request->data.len);
	state->data.len = request->data.len;
	rpc_stream_set_ops(s, &server_stream_ops, state);
	send_remaining_messages(s, state);
}

/* ---- Client stream: counts the messages ---- */

static void client_stream_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct call_state *state = arg;

	(void)s, (void)m;
	state->count++;
}

static void client_stream_on_half_close(struct rpc_stream *s, void *arg)
{
	struct call_state *state = arg;
	Wire__Msg m = WIRE__MSG__INIT;

	m.count = state->count;
	rpc_stream_reply(s, &m.base);
}

static const struct rpc_stream_ops client_stream_ops = {
	.on_message = client_stream_on_message,
	.on_half_close = client_stream_on_half_close,
	.on_end = stream_on_end,
};

static void client_stream_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)m, (void)arg;
	rpc_stream_set_ops(s, &client_stream_ops, sw_new(struct call_state));
}

/* ---- Bidirectional stream: echoes each message ---- */

static void bidi_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)arg;
	if (!rpc_stream_send(s, m))
		rpc_stream_cancel(s);
}

static void bidi_on_half_close(struct rpc_stream *s, void *arg)
{
	(void)arg;
	rpc_stream_finish(s, NULL);
}

static const struct rpc_stream_ops bidi_ops = {
	.on_message = bidi_on_message,
	.on_half_close = bidi_on_half_close,
};

static void bidi_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)m;
	rpc_stream_set_ops(s, &bidi_ops, arg);
}

/* ---- Calls that fail or never finish ---- */

static void error_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct sw_error err;

	(void)m, (void)arg;
	sw_fail(&err, SW_ENOTFOUND, "no 100%% m\xc3\xa4tch");
	rpc_stream_finish(s, &err);
}

/* Prints how the call ended, so that test_wire.py can check it. */
static void slow_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)arg;
	printf("end %s\n", sw_code_name(status->code));
	fflush(stdout);
}

static const struct rpc_stream_ops slow_ops = {.on_end = slow_on_end};

/* Never answers: the call ends when its deadline passes or the client cancels it. */
static void slow_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)m;
	rpc_stream_set_ops(s, &slow_ops, arg);
}

/* ---- The method table ---- */

/* Every method except "Manager" accepts these roles. */
#define DEFAULT_ROLES (RPC_ROLE_WORKER | RPC_ROLE_MANAGER | RPC_ROLE_LOCAL)
#define METHOD(name, call_kind, allowed_roles, fn)                                  \
	{                                                                           \
		.path = "/wire.Echo/" name, .request_type = &wire__msg__descriptor, \
		.reply_type = &wire__msg__descriptor, .kind = (call_kind),          \
		.roles = (allowed_roles), .handle = (fn),                           \
	}

static const struct rpc_method methods[] = {
	METHOD("Unary", RPC_UNARY, DEFAULT_ROLES, unary_on_call),
	METHOD("Server", RPC_SERVER_STREAM, DEFAULT_ROLES, server_stream_on_call),
	METHOD("Client", RPC_CLIENT_STREAM, DEFAULT_ROLES, client_stream_on_call),
	METHOD("Bidi", RPC_BIDI, DEFAULT_ROLES, bidi_on_call),
	METHOD("Error", RPC_UNARY, DEFAULT_ROLES, error_on_call),
	METHOD("Slow", RPC_UNARY, DEFAULT_ROLES, slow_on_call),
	METHOD("Manager", RPC_UNARY, RPC_ROLE_MANAGER, unary_on_call),
	{0},
};

/* ---- Certificates ---- */

static void write_file(const char *directory, const char *name, const char *text)
{
	sw_autofree char *path = sw_asprintf("%s/%s", directory, name);
	struct sw_error err;

	if (sw_write_file_nosync(path, text, strlen(text), 0600, &err) != 0)
		die(&err);
}

static void issue_certificate(const char *directory, const char *ca_cert, const char *ca_key,
			      const char *name, const char *ou, char **ret_cert, char **ret_key)
{
	sw_autofree char *cert_file = sw_asprintf("%s.pem", name);
	sw_autofree char *key_file = sw_asprintf("%s.key", name);
	sw_autofree char *csr = NULL;
	struct sw_error err;

	if (pki_new_key_and_csr(ret_key, &csr, &err) != 0 ||
	    pki_sign(ca_cert, ca_key, csr, "0000000000abc", ou, "wire", DAY_MS, ret_cert, &err) !=
		    0)
		die(&err);
	write_file(directory, cert_file, *ret_cert);
	write_file(directory, key_file, *ret_key);
}

static struct rpc_tls *make_tls(const char *directory)
{
	char *ca_cert, *ca_key, *manager_cert, *manager_key, *worker_cert, *worker_key;
	struct rpc_tls *tls;
	struct sw_error err;

	if (pki_new_root("wire", &ca_cert, &ca_key, &err) != 0)
		die(&err);
	write_file(directory, "ca.pem", ca_cert);
	issue_certificate(directory, ca_cert, ca_key, "manager", PKI_OU_MANAGER, &manager_cert,
			  &manager_key);
	issue_certificate(directory, ca_cert, ca_key, "worker", PKI_OU_WORKER, &worker_cert,
			  &worker_key);
	tls = rpc_tls_new(manager_cert, manager_key, ca_cert, &err);
	if (tls == NULL)
		die(&err);
	free(ca_cert);
	free(manager_cert);
	free(worker_cert);
	pki_free_secret(ca_key);
	pki_free_secret(manager_key);
	pki_free_secret(worker_key);
	return tls;
}

/* ---- Serving until standard input is closed ---- */

static void server_on_closed(void *arg)
{
	(void)arg;
}

static void stdin_on_alloc(uv_handle_t *h, size_t hint, uv_buf_t *buf)
{
	static char scratch[64];

	(void)h, (void)hint;
	*buf = uv_buf_init(scratch, sizeof scratch);
}

static void stdin_on_read(uv_stream_t *in, ssize_t n, const uv_buf_t *buf)
{
	(void)buf;
	if (n >= 0)
		return;
	uv_close((uv_handle_t *)in, NULL);
	rpc_server_close(in->data, 200, server_on_closed, NULL);
}

int main(int argc, char **argv)
{
	const struct rpc_method_table tables[] = {{methods, NULL}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	struct rpc_server *server;
	struct rpc_tls *tls;
	struct sw_error err;
	uv_loop_t loop;
	uv_pipe_t stdin_pipe;

	if (argc != 2)
		return 2;
	uv_loop_init(&loop);
	tls = make_tls(argv[1]);
	server = rpc_server_new(&loop, &options);
	if (rpc_server_listen_tls(server, "127.0.0.1:0", tls, &err) != 0)
		die(&err);
	rpc_tls_unref(tls);
	uv_pipe_init(&loop, &stdin_pipe, 0);
	uv_pipe_open(&stdin_pipe, 0);
	stdin_pipe.data = server;
	uv_read_start((uv_stream_t *)&stdin_pipe, stdin_on_alloc, stdin_on_read);
	printf("port %d\n", rpc_server_port(server));
	fflush(stdout);
	uv_run(&loop, UV_RUN_DEFAULT);
	return uv_loop_close(&loop) == 0 ? 0 : 3;
}
