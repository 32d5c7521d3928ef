/* gRPC's message framing: a flags byte, a four-byte big-endian length, and then the message. */
#include "proto/rpc/internal.h"

#include <string.h>

/* Appends a frame for a message of `n` bytes. Returns where to write the message, or NULL. */
static uint8_t *append_frame(struct sw_buf *out, size_t n)
{
	uint8_t *p = n <= UINT32_MAX ? sw_buf_reserve(out, RPC_FRAME_PREFIX_BYTES + n) : NULL;

	if (p == NULL)
		return NULL;
	p[0] = 0;
	p[1] = (uint8_t)(n >> 24);
	p[2] = (uint8_t)(n >> 16);
	p[3] = (uint8_t)(n >> 8);
	p[4] = (uint8_t)n;
	out->len += RPC_FRAME_PREFIX_BYTES + n;
	return p + RPC_FRAME_PREFIX_BYTES;
}

bool frame_append_message(struct sw_buf *out, const ProtobufCMessage *m)
{
	uint8_t *p = append_frame(out, protobuf_c_message_get_packed_size(m));

	if (p == NULL)
		return false;
	protobuf_c_message_pack(m, p);
	return true;
}

bool frame_append_packed(struct sw_buf *out, const void *p, size_t n)
{
	uint8_t *payload = append_frame(out, n);

	if (payload == NULL)
		return false;
	if (n > 0)
		memcpy(payload, p, n);
	return true;
}

/*
 * Reads the message at *offset and advances *offset past it. Returns 1 on success, 0 if more bytes
 * are needed, or a negative error code.
 */
int frame_next(const struct sw_buf *in, size_t *offset, size_t max_bytes, const void **ret_payload,
	       size_t *ret_len, struct sw_error *err)
{
	size_t available = in->len - *offset, n;
	const uint8_t *p;

	if (available < RPC_FRAME_PREFIX_BYTES)
		return 0;
	p = (const uint8_t *)in->data + *offset;
	if (p[0] != 0)
		return sw_fail(err, SW_EUNSUPP, "compressed messages are not supported");
	n = (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];
	if (n > max_bytes)
		return sw_fail(err, SW_ETOOBIG,
			       "the message is %zu bytes long; at most %zu are allowed", n,
			       max_bytes);
	if (available - RPC_FRAME_PREFIX_BYTES < n)
		return 0;
	*ret_payload = p + RPC_FRAME_PREFIX_BYTES;
	*ret_len = n;
	*offset += RPC_FRAME_PREFIX_BYTES + n;
	return 1;
}
