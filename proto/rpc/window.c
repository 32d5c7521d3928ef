/*
 * Widens the flow-control window of a stream that carries bulk data. About half of a window is in use
 * per round trip, so the usual one limits a call to 5 MB/s at a distance of 100 ms.
 *
 * A peer may fill the window while the stream is paused, and credit can't be taken back. So only a few
 * streams are wide at a time, and each stays so until it ends. The others keep the usual window.
 */
#include "proto/control.pb-c.h"
#include "proto/local.pb-c.h"
#include "proto/peer.pb-c.h"
#include "proto/rpc/internal.h"
#include "proto/saved_cluster.pb-c.h"
#include "proto/volume.pb-c.h"

#include <stdatomic.h>

enum {
	EXTRA_BYTES = RPC_WIDE_WINDOW_BYTES - RPC_STREAM_WINDOW_BYTES,
	PERIOD_MS = 1000,
};

/* A call has the same types at each hop, whichever method table the hop takes it from. */
static const ProtobufCMessageDescriptor *const bulk_types[] = {
	&pb__backup_part__descriptor,    &pb__build_request__descriptor,
	&pb__copy_reply__descriptor,     &pb__copy_request__descriptor,
	&pb__exec_reply__descriptor,     &pb__exec_request__descriptor,
	&pb__forward_reply__descriptor,  &pb__forward_request__descriptor,
	&pb__image_data__descriptor,     &pb__image_load_request__descriptor,
	&pb__kept_save_part__descriptor, &pb__log_line__descriptor,
	&pb__peer_data__descriptor,      &pb__update_part__descriptor,
};

static atomic_uint n_wide_streams; /* of the whole process, whose threads may each have a loop */

static bool receives_bulk(const struct rpc_stream *s)
{
	const ProtobufCMessageDescriptor *type =
		s->server_side ? s->method->request_type : s->method->reply_type;

	for (size_t i = 0; i < SW_COUNT(bulk_types); i++)
		if (bulk_types[i] == type)
			return true;
	return false;
}

/* A terminal, a quiet log and a slow line gain nothing, and must not use up the wide windows. */
static bool has_become_fast(struct rpc_stream *s, size_t n_handled)
{
	uint64_t now_ms = uv_now(s->reactor->loop);

	if (now_ms - s->period_start_ms > PERIOD_MS) {
		s->period_start_ms = now_ms;
		s->period_bytes = 0;
	}
	s->period_bytes += n_handled;
	return s->period_bytes >= RPC_BULK_BYTES_PER_S;
}

static bool has_room(const struct conn *c)
{
	bool is_anonymous = !c->is_unix && c->peer.role == RPC_ROLE_NONE;

	return !is_anonymous && !c->is_narrow && c->n_wide_streams < RPC_MAX_WIDE_STREAMS / 2;
}

void window_on_handled(struct rpc_stream *s, size_t n_bytes)
{
	struct conn *c = s->conn;

	if (s->is_wide || c == NULL || !has_become_fast(s, n_bytes) || !receives_bulk(s) ||
	    !has_room(c))
		return;
	if (n_wide_streams++ >= RPC_MAX_WIDE_STREAMS) {
		n_wide_streams--;
		return;
	}
	s->is_wide = true;
	s->in.max +=
		2 * (size_t)EXTRA_BYTES; /* with room for what is handled, but not dropped yet */
	c->n_wide_streams++;
	/* The connection's window holds nothing back, so its size costs no memory. */
	nghttp2_session_set_local_window_size(c->h2, NGHTTP2_FLAG_NONE, 0,
					      2 * RPC_WIDE_WINDOW_BYTES);
	nghttp2_session_set_local_window_size(c->h2, NGHTTP2_FLAG_NONE, s->id,
					      RPC_WIDE_WINDOW_BYTES);
	conn_schedule_flush(c);
}

size_t window_extra_bytes(const struct conn *c)
{
	return c->n_wide_streams * (size_t)EXTRA_BYTES;
}

void window_release(struct rpc_stream *s)
{
	n_wide_streams -= s->is_wide;
}
