// links: rpc
// seeds: samples http2
// first byte: 128 255
// mutations: 2000
/*
 * Fuzzes the server's side of an unencrypted connection. The first input byte controls the run. Its
 * low seven bits give the size of each read. If its top bit is set, the input is preceded by the
 * start of a valid call, which the fuzzer would be unlikely to discover by itself.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "proto/ca.pb-c.h"
#include "proto/rpc/internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static void handle_unary(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__IssueReply reply = PB__ISSUE_REPLY__INIT;

	(void)m, (void)arg;
	rpc_stream_reply(s, &reply.base);
}

static void bidi_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__IssueReply reply = PB__ISSUE_REPLY__INIT;

	(void)m, (void)arg;
	if (!rpc_stream_send(s, &reply.base))
		rpc_stream_cancel(s);
}

static void bidi_on_half_close(struct rpc_stream *s, void *arg)
{
	(void)arg;
	rpc_stream_finish(s, NULL);
}

static void bidi_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status, (void)arg;
}

static void handle_bidi(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {
		.on_message = bidi_on_message,
		.on_half_close = bidi_on_half_close,
		.on_end = bidi_on_end,
	};

	(void)m;
	rpc_stream_set_ops(s, &ops, arg);
}

#define METHOD_ROW(name, call_kind, fn)                                          \
	{                                                                        \
		.path = (name), .request_type = &pb__issue_request__descriptor,  \
		.reply_type = &pb__issue_reply__descriptor, .kind = (call_kind), \
		.roles = RPC_ROLE_LOCAL, .handle = (fn),                         \
	}

static const struct rpc_method methods[] = {
	METHOD_ROW("/a/u", RPC_UNARY, handle_unary),
	METHOD_ROW("/a/b", RPC_BIDI, handle_bidi),
	{0},
};

static void feed_connection(struct rpc_server *server, uv_loop_t *loop, const uint8_t *p, size_t n)
{
	/*
	 * The HTTP/2 preface, an empty SETTINGS frame, and a HEADERS frame that calls /a/b on
	 * stream 1. The headers are :method POST, :scheme http, :authority, :path and content-type.
	 */
	static const char start_of_call[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
					    "\0\0\0\4\0\0\0\0\0"
					    "\0\0\x1e\1\4\0\0\0\1"
					    "\x83\x86\x01\x01x\x04\x04/a/b\x0f\x10\x10"
					    "application/grpc";
	struct conn *c = server_new_conn(server);
	size_t read_size;

	c->uses_fake_io = true; /* the output is discarded */
	c->peer.role = RPC_ROLE_LOCAL;
	conn_start(c, NULL);
	if ((p[0] & 0x80) != 0)
		conn_receive(c, start_of_call, sizeof start_of_call - 1);
	read_size = (size_t)(p[0] & 0x7f) * 4 + 1;
	/*
	 * After each read, reactor_run does the RPC layer's pending work. We don't run the event
	 * loop here, because that could free `c`.
	 */
	for (size_t offset = 1; offset < n && !c->dead; offset += read_size) {
		conn_receive(c, p + offset, n - offset < read_size ? n - offset : read_size);
		if (c->dead)
			break;
		reactor_run(c->reactor);
	}
	uv_run(loop, UV_RUN_NOWAIT);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const struct rpc_method_table tables[] = {{methods, NULL}, {0}};
	const struct rpc_server_options options = {.tables = tables, .max_message_bytes = 1 << 16};
	struct rpc_server *server;
	uv_loop_t loop;

	if (n < 2)
		return 0;
	SW_ASSERT(uv_loop_init(&loop) == 0);
	server = rpc_server_new(&loop, &options);
	feed_connection(server, &loop, p, n);
	rpc_server_close(server, 0, NULL, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	SW_ASSERT(uv_loop_close(&loop) == 0);
	return 0;
}
