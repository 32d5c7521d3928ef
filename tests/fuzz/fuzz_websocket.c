// links: dashboard
// seeds: samples websocket
// first byte: 0 255
// mutations: 8000
/* Fuzzes the WebSocket frame parser. The first input byte sets the size of each read. */
#include "base/assert.h"
#include "base/str.h"
#include "cli/dashboard/websocket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

enum { MESSAGE_MAX_BYTES = 200 };

struct endpoint {
	struct websocket *socket;
	bool refused_a_message;
};

/*
 * Refuses some messages by closing the socket, as the dashboard's server does when a client fails
 * to authenticate. The parser must not deliver any message after that.
 */
static void endpoint_on_text(void *arg, const char *text, size_t n)
{
	struct endpoint *e = arg;

	SW_ASSERT(n <= MESSAGE_MAX_BYTES && !e->refused_a_message);
	e->refused_a_message = n > 0 && text[n - 1] % 2 == 1;
	if (e->refused_a_message)
		websocket_close(e->socket, 4001);
	else
		websocket_send(e->socket, "answer");
}

/* Reads every byte of the output, so that the sanitizers can catch an invalid buffer. */
static void endpoint_write(void *arg, const void *bytes, size_t n)
{
	(void)arg;
	(void)sw_hash(bytes, n);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	static const struct websocket_ops ops = {endpoint_on_text, endpoint_write};
	struct endpoint e = {websocket_new(&ops, &e, MESSAGE_MAX_BYTES)};

	for (size_t offset = 1, read_size; offset < n; offset += read_size) {
		read_size = n - offset <= data[0] ? n - offset : data[0] + 1u;
		if (!websocket_feed(e.socket, data + offset, read_size))
			break;
	}
	websocket_free(e.socket);
	return 0;
}
