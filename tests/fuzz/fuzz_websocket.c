// links: dashboard
/* Fuzzes the WebSocket frame parser. The first input byte sets the size of each read. */
#include "base/assert.h"
#include "base/str.h"
#include "cli/dashboard/websocket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

enum { MESSAGE_MAX_BYTES = 200 };

struct peer {
	struct websocket *socket;
	bool has_refused;
};

/*
 * Refuses some messages, as the dashboard's server does when a client sends the wrong key. No
 * message may follow a refusal.
 */
static void peer_on_text(void *arg, const char *text, size_t n)
{
	struct peer *p = arg;

	SW_ASSERT(n <= MESSAGE_MAX_BYTES && !p->has_refused);
	p->has_refused = n > 0 && text[n - 1] % 2 == 1;
	if (p->has_refused)
		websocket_close(p->socket, 4001);
	else
		websocket_send(p->socket, "answer");
}

/* Reads every byte of the output, so that the sanitizers can catch an invalid buffer. */
static void peer_write(void *arg, const void *bytes, size_t n)
{
	(void)arg;
	(void)sw_hash(bytes, n);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	static const struct websocket_ops ops = {peer_on_text, peer_write};
	struct peer p = {websocket_new(&ops, &p, MESSAGE_MAX_BYTES)};

	for (size_t offset = 1, read_size; offset < n; offset += read_size) {
		read_size = n - offset <= data[0] ? n - offset : data[0] + 1u;
		if (!websocket_feed(p.socket, data + offset, read_size))
			break;
	}
	websocket_free(p.socket);
	return 0;
}
