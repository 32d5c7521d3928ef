/*
 * nghttp2's callbacks. They only record events; they never free anything or call the application.
 * The event dispatcher in reactor.c delivers the events at the end of the loop iteration.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "proto/rpc/internal.h"

#include <stdio.h>
#include <string.h>

enum { MAX_REASON_LEN = 200 }; /* errors quote at most this much of a GOAWAY frame's text */

static struct rpc_stream *find_stream(nghttp2_session *h2, int32_t id)
{
	return id > 0 ? nghttp2_session_get_stream_user_data(h2, id) : NULL;
}

static int h2_on_begin_headers(nghttp2_session *h2, const nghttp2_frame *f, void *arg)
{
	struct conn *c = arg;
	struct rpc_stream *s;

	if (c->server == NULL || f->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	s = stream_new(c->reactor, c->max_message_bytes);
	s->server_side = true;
	s->server = c->server;
	s->id = f->hd.stream_id;
	stream_attach(s, c);
	nghttp2_session_set_stream_user_data(h2, s->id, s);
	return 0;
}

static int h2_on_header(nghttp2_session *h2, const nghttp2_frame *f, const uint8_t *name,
			size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
			void *arg)
{
	struct rpc_stream *s = find_stream(h2, f->hd.stream_id);

	(void)flags, (void)arg;
	if (s == NULL)
		return 0;
	if (!stream_receive_header(s, (const char *)name, name_len, (const char *)value, value_len))
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	return 0;
}

static void handle_headers(struct conn *c, struct rpc_stream *s, const nghttp2_frame *f)
{
	bool ends_stream = (f->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;

	if (s->server_side) {
		if (f->headers.cat == NGHTTP2_HCAT_REQUEST && s->timeout_ms != 0)
			stream_set_deadline(s, uv_now(c->reactor->loop) + s->timeout_ms);
	} else {
		s->got_trailers |= ends_stream;
	}
	if (ends_stream)
		stream_on_remote_end(s);
	stream_schedule_delivery(s);
}

static void handle_goaway(struct conn *c, const nghttp2_goaway *goaway)
{
	size_t n =
		goaway->opaque_data_len < MAX_REASON_LEN ? goaway->opaque_data_len : MAX_REASON_LEN;

	c->going_away = true;
	/* The peer is authenticated, so we can trust the reason that it gives for refusing us. */
	if (goaway->error_code != NGHTTP2_NO_ERROR && c->refusal_reason.code == 0)
		sw_fail(&c->refusal_reason,
			goaway->error_code == NGHTTP2_INADEQUATE_SECURITY ? SW_EREVOKED
									  : SW_EUNAVAIL,
			"refused by the other end: %.*s",
			n > 0 ? (int)n : (int)strlen(nghttp2_http2_strerror(goaway->error_code)),
			n > 0 ? (const char *)goaway->opaque_data
			      : nghttp2_http2_strerror(goaway->error_code));
	reactor_wake(c->reactor);
}

static int h2_on_frame_recv(nghttp2_session *h2, const nghttp2_frame *f, void *arg)
{
	struct conn *c = arg;
	struct rpc_stream *s = find_stream(h2, f->hd.stream_id);

	switch (f->hd.type) {
	case NGHTTP2_HEADERS:
		if (s != NULL)
			handle_headers(c, s, f);
		break;
	case NGHTTP2_DATA:
		if (s != NULL && (f->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
			stream_on_remote_end(s);
			stream_schedule_delivery(s);
		}
		break;
	case NGHTTP2_SETTINGS:
		if (c->channel != NULL && !c->ready && (f->hd.flags & NGHTTP2_FLAG_ACK) == 0) {
			c->ready = true;
			c->ops->on_ready(c);
		}
		break;
	case NGHTTP2_PING:
		/*
		 * A server that shuts down gracefully (conn_drain) sends a PING and waits for the
		 * answer. The answer to an earlier PING must not be taken for it.
		 */
		if ((f->hd.flags & NGHTTP2_FLAG_ACK) != 0 &&
		    memcmp(f->ping.opaque_data, RPC_DRAIN_PING, sizeof RPC_DRAIN_PING) == 0)
			c->drain_acked = c->draining;
		break;
	case NGHTTP2_GOAWAY:
		handle_goaway(c, &f->goaway);
		break;
	}
	return 0;
}

static int h2_on_data(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *p, size_t n,
		      void *arg)
{
	struct rpc_stream *s = find_stream(h2, id);

	(void)flags, (void)arg;
	/*
	 * We replenish the connection's window at once, so that a slow or paused stream does not
	 * hold up the others. A stream's own window is replenished after its messages are handled.
	 */
	nghttp2_session_consume_connection(h2, n);
	if (s != NULL)
		stream_receive_data(s, p, n);
	return 0;
}

static int h2_on_stream_close(nghttp2_session *h2, int32_t id, uint32_t error, void *arg)
{
	struct rpc_stream *s = find_stream(h2, id);

	(void)arg;
	if (s != NULL)
		stream_on_closed(s, error);
	return 0;
}

/*
 * A server may finish its response before the request is complete. The server then resets the
 * stream, so that the client stops sending (RFC 9113, 8.1).
 */
static int h2_on_frame_send(nghttp2_session *h2, const nghttp2_frame *f, void *arg)
{
	struct conn *c = arg;

	if (c->server != NULL && f->hd.type == NGHTTP2_HEADERS &&
	    (f->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
	    nghttp2_session_get_stream_remote_close(h2, f->hd.stream_id) == 0)
		nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, f->hd.stream_id, NGHTTP2_NO_ERROR);
	return 0;
}

static nghttp2_session_callbacks *new_session_callbacks(void)
{
	nghttp2_session_callbacks *cb;

	SW_ASSERT(nghttp2_session_callbacks_new(&cb) == 0);
	nghttp2_session_callbacks_set_on_begin_headers_callback(cb, h2_on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(cb, h2_on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(cb, h2_on_frame_recv);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(cb, h2_on_data);
	nghttp2_session_callbacks_set_on_stream_close_callback(cb, h2_on_stream_close);
	nghttp2_session_callbacks_set_on_frame_send_callback(cb, h2_on_frame_send);
	return cb;
}

static unsigned max_streams(const struct conn *c)
{
	if (c->peer.role == RPC_ROLE_MANAGER || c->peer.role == RPC_ROLE_LOCAL)
		return RPC_MAX_TRUSTED_STREAMS;
	return c->peer.role == RPC_ROLE_NONE ? RPC_MAX_ANONYMOUS_STREAMS : RPC_MAX_STREAMS;
}

int h2_start(struct conn *c)
{
	nghttp2_session_callbacks *cb = new_session_callbacks();
	nghttp2_option *options;
	int rc;

	SW_ASSERT(nghttp2_option_new(&options) == 0);
	nghttp2_option_set_no_auto_window_update(options, 1);
	nghttp2_option_set_no_closed_streams(options, 1);
	nghttp2_option_set_max_continuations(options, 8);
	/*
	 * nghttp2's default limit on stream resets (a burst of 1000, then 33 per second) is meant
	 * for anonymous clients. Authenticated peers get a higher limit, because they often cancel
	 * calls, and hitting the limit would end the whole connection.
	 */
	if (c->peer.role != RPC_ROLE_NONE)
		nghttp2_option_set_stream_reset_rate_limit(options, 10000, 1000);
	rc = c->server != NULL ? nghttp2_session_server_new2(&c->h2, cb, c, options)
			       : nghttp2_session_client_new2(&c->h2, cb, c, options);
	nghttp2_option_del(options);
	nghttp2_session_callbacks_del(cb);
	if (rc == 0)
		h2_send_settings(c);
	return rc;
}

void h2_send_settings(struct conn *c)
{
	const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
		 c->is_narrow ? RPC_NARROW_WINDOW_BYTES : RPC_STREAM_WINDOW_BYTES},
		{NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, RPC_MAX_HEADER_BYTES},
		{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, max_streams(c)},
		{NGHTTP2_SETTINGS_ENABLE_PUSH, 0}, /* must be last: servers omit it */
	};
	size_t n = SW_COUNT(settings) - (c->server != NULL ? 1 : 0);

	nghttp2_submit_settings(c->h2, NGHTTP2_FLAG_NONE, settings, n);
	nghttp2_session_set_local_window_size(c->h2, NGHTTP2_FLAG_NONE, 0, RPC_CONN_WINDOW_BYTES);
}
