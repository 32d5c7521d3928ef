#include "cli/dashboard/websocket.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"

#include <openssl/sha.h>
#include <wslay/wslay.h>

struct websocket {
	wslay_event_context_ptr wslay;
	const struct websocket_ops *ops;
	void *arg;
	const uint8_t *input; /* valid only during websocket_feed */
	size_t input_len;
};

char *websocket_compute_accept_header(const char *key)
{
	/* The GUID is fixed by RFC 6455. */
	sw_autofree char *text = sw_asprintf("%s258EAFA5-E914-47DA-95CA-C5AB0DC85B11", key);
	uint8_t digest[SHA_DIGEST_LENGTH];

	SHA1((const uint8_t *)text, strlen(text), digest);
	return sw_base64(digest, sizeof digest);
}

static ssize_t websocket_on_input_needed(wslay_event_context_ptr wslay, uint8_t *buf,
					 size_t capacity, int flags, void *arg)
{
	struct websocket *w = arg;
	size_t n = w->input_len < capacity ? w->input_len : capacity;

	(void)flags;
	if (n == 0) {
		wslay_event_set_error(wslay, WSLAY_ERR_WOULDBLOCK);
		return -1;
	}
	memcpy(buf, w->input, n);
	w->input += n;
	w->input_len -= n;
	return (ssize_t)n;
}

static ssize_t websocket_on_output_ready(wslay_event_context_ptr wslay, const uint8_t *p, size_t n,
					 int flags, void *arg)
{
	struct websocket *w = arg;

	(void)wslay, (void)flags;
	w->ops->write(w->arg, p, n);
	return (ssize_t)n;
}

static void websocket_on_message(wslay_event_context_ptr wslay,
				 const struct wslay_event_on_msg_recv_arg *m, void *arg)
{
	struct websocket *w = arg;

	(void)wslay;
	if (m->opcode == WSLAY_TEXT_FRAME)
		w->ops->on_text(w->arg, (const char *)m->msg, m->msg_length);
	else if (m->opcode == WSLAY_BINARY_FRAME)
		websocket_close(w, WSLAY_CODE_UNSUPPORTED_DATA);
}

struct websocket *websocket_new(const struct websocket_ops *ops, void *arg,
				size_t max_message_bytes)
{
	static const struct wslay_event_callbacks callbacks = {
		.recv_callback = websocket_on_input_needed,
		.send_callback = websocket_on_output_ready,
		.on_msg_recv_callback = websocket_on_message,
	};
	struct websocket *w = sw_new(struct websocket);

	w->ops = ops;
	w->arg = arg;
	SW_ASSERT(wslay_event_context_server_init(&w->wslay, &callbacks, w) == 0);
	websocket_set_max_message_bytes(w, max_message_bytes);
	return w;
}

void websocket_free(struct websocket *w)
{
	wslay_event_context_free(w->wslay);
	free(w);
}

void websocket_set_max_message_bytes(struct websocket *w, size_t max_bytes)
{
	wslay_event_config_set_max_recv_msg_length(w->wslay, max_bytes);
}

bool websocket_feed(struct websocket *w, const void *p, size_t n)
{
	bool is_open = true;

	w->input = p;
	w->input_len = n;
	/* wslay may return in the middle of a frame's header without consuming all the input. */
	while (is_open && w->input_len > 0)
		is_open = wslay_event_recv(w->wslay) == 0 && wslay_event_want_read(w->wslay);
	return wslay_event_send(w->wslay) == 0 && is_open;
}

void websocket_send(struct websocket *w, const char *text)
{
	const struct wslay_event_msg m = {WSLAY_TEXT_FRAME, (const uint8_t *)text, strlen(text)};

	if (wslay_event_queue_msg(w->wslay, &m) == 0)
		wslay_event_send(w->wslay);
}

void websocket_close(struct websocket *w, uint16_t code)
{
	wslay_event_shutdown_read(w->wslay);
	if (wslay_event_queue_close(w->wslay, code, NULL, 0) == 0)
		wslay_event_send(w->wslay);
}
