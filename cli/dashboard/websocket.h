/**
 * The server's end of a WebSocket (RFC 6455) that carries text messages. This module does no I/O of
 * its own. The framing is done by the wslay library.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct websocket;

/**
 * Both callbacks are called synchronously, from the websocket_* functions. on_text may call
 * websocket_send and websocket_close, but not websocket_free.
 */
struct websocket_ops {
	void (*on_text)(void *arg, const char *text, size_t n);
	/** Sends bytes to the client. */
	void (*write)(void *arg, const void *p, size_t n);
};

/** Computes Sec-WebSocket-Accept from Sec-WebSocket-Key. The caller frees the result. */
char *websocket_compute_accept_header(const char *key);

struct websocket *websocket_new(const struct websocket_ops *ops, void *arg,
				size_t max_message_bytes);
void websocket_free(struct websocket *w);
/** Sets the size limit for messages from the client. */
void websocket_set_max_message_bytes(struct websocket *w, size_t max_bytes);
/**
 * Processes bytes from the client. Returns false once the WebSocket has been closed, by either side
 * or because of an error.
 */
bool websocket_feed(struct websocket *w, const void *p, size_t n);
void websocket_send(struct websocket *w, const char *text);
/** Sends a close frame with the status `code`. No message is delivered or sent after this. */
void websocket_close(struct websocket *w, uint16_t code);
