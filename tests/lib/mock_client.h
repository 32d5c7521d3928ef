/**
 * Scripted replacements for the code around an HTTP handler: the HTTP server that calls the
 * handler, and the RPC client that the handler uses. They run on the loop of mock.h. The functions
 * that take `args` are transcript commands; test_http_handlers.c documents their arguments.
 */
#pragma once

#include "proto/http/server.h"
#include "tests/lib/mock.h"

/* ---- mock_http.c. Commands apply to the newest request that is still open. ---- */

/** The options most recently passed to http_server_new. */
extern struct http_server_options mock_http_server_options;
/** The most recent "Id" seen in a response. */
extern char mock_http_last_id[65];

/**
 * Creates a request from "METHOD PATH [BODY] [| FIELD...]". If fields are listed, only those fields
 * of a JSON response are printed.
 */
struct http_request *mock_http_new_request(const char *line);
/** Delivers bytes from the client to the handler. */
void mock_http_feed(const void *p, size_t n);
/** Ends all requests, and forgets the headers. */
void mock_http_reset(void);
void mock_http_set_header(char *args);
void mock_http_input(char *args);
void mock_http_input_end(char *args);
void mock_http_stall(char *args);
void mock_http_drain(char *args);
void mock_http_hang_up(char *args);

/* ---- mock_calls.c. Commands apply to the oldest open call of a method. ---- */

struct rpc_channel {
	const char *name;
};

/** Forgets the objects and answers. All calls must have ended. */
void mock_calls_reset(void);
void mock_calls_put_object(char *args);
void mock_calls_preset_answer(char *args);
void mock_calls_hold(char *args);
void mock_calls_send(char *args);
void mock_calls_send_event(char *args);
void mock_calls_reply(char *args);
void mock_calls_end(char *args);
void mock_calls_set_queued_bytes(char *args);
