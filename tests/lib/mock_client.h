/**
 * Scripted replacements for the code around an HTTP handler: the HTTP server that calls the
 * handler, and the RPC client that the handler uses. They run on the mock event loop (mock.h).
 *
 * The tests are driven by scripts called transcripts. Each function that takes `args` implements
 * one transcript command. The arguments are documented in test_http_handlers.c.
 */
#pragma once

#include "proto/http/server.h"
#include "tests/lib/mock.h"

/* ---- mock_http.c. Each command applies to the newest request that is still open. ---- */

/** The options most recently passed to http_server_new. */
extern struct http_server_options mock_http_server_options;
/** The value of the "Id" field in the most recent JSON response that had one. */
extern char mock_http_last_returned_id[65];

/**
 * Creates a request from "METHOD PATH [BODY] [| FIELD...]". If fields are listed, only those fields
 * of a JSON response are printed.
 */
struct http_request *mock_http_new_request(const char *line);
/** Passes bytes to the handler as if the client had sent them. */
void mock_http_feed_bytes(const void *p, size_t n);
/** Ends all requests, and clears the request headers that the transcript set. */
void mock_http_reset(void);
void mock_http_set_header(char *args);
void mock_http_feed_text(char *args);
void mock_http_end_input(char *args);
void mock_http_stop_reading(char *args);
void mock_http_resume_reading(char *args);
void mock_http_hang_up(char *args);

/* ---- mock_calls.c. Commands apply to the oldest open call to the given RPC method. ---- */

/** A mock channel. Its name appears in the output, to show where each call goes. */
struct rpc_channel {
	const char *name;
};

/**
 * Clears the mock cluster's objects (such as nodes and services) and the preset replies. All calls
 * must have ended.
 */
void mock_calls_reset(void);
void mock_calls_put_object(char *args);
void mock_calls_preset_reply(char *args);
void mock_calls_disable_auto_reply(char *args);
void mock_calls_send(char *args);
void mock_calls_send_event(char *args);
void mock_calls_send_object(char *args);
void mock_calls_reply(char *args);
void mock_calls_end(char *args);
void mock_calls_set_queued_bytes(char *args);
