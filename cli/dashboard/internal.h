/* Shared by serve.c (HTTP requests) and session.c (the WebSocket of each open page). */
#pragma once

#include "cli/dashboard/dashboard.h"
#include "proto/http/server.h"

enum { ACCESS_KEY_BYTES = 16 };

struct dashboard {
	struct dashboard_config config;
	char access_key[2 * ACCESS_KEY_BYTES + 1]; /* in hex; the page must send it */
	unsigned n_load_jobs;     /* stack files being loaded, each on its own thread */
	uint64_t next_warning_ms; /* earliest time (uv_now) to warn again about a wrong key */
};

/** Takes over a request that was upgraded to a WebSocket. */
void dashboard_start_session(struct dashboard *d, struct http_request *r);
