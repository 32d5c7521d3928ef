/**
 * Helpers for tests of RPC connections. The parameter `w` is the test fixture, which holds a server
 * and a client channel.
 */
#pragma once

#include "base/listen.h"
#include "base/mem.h"
#include "tests/unit/rpc_frozen_time.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

enum { HEALTH_CHECK, HEALTH_WATCH }; /* indexes into the RPC library's health_methods */
enum { MAX_FIRST_BACKOFF_MS = 125 }; /* the first reconnect delay: 100 ms plus 25% jitter */

/*
 * Replaces the channel with a new one that has `fail_fast` set, so calls fail if it can't connect.
 * Unless `options` says otherwise, the new channel connects to the fixture's server as a worker.
 */
static inline void reopen_channel(struct world *w, struct rpc_channel_options options)
{
	if (w->channel != NULL)
		rpc_channel_close(w->channel, NULL, NULL);
	options.address = options.address ?: w->address;
	options.tls = options.tls ?: make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	options.fail_fast = true;
	w->channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(options.tls);
}

#define REOPEN_CHANNEL(...) reopen_channel(w, (struct rpc_channel_options){__VA_ARGS__})

/* Opens a TCP connection from 127.0.0.N, where N is `last_octet`. */
static inline int connect_from_loopback(struct world *w, unsigned last_octet)
{
	struct sockaddr_in source_addr = {.sin_family = AF_INET,
					  .sin_addr.s_addr = htonl(127U << 24 | last_octet)};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	struct sockaddr_storage server_addr;

	assert_int_equal(sw_parse_listen_address(w->address, &server_addr, NULL), 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&source_addr, sizeof source_addr), 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&server_addr, sizeof server_addr), 0);
	return fd;
}

static inline bool is_closed_by_peer(int fd)
{
	return recv(fd, &(char){0}, 1, MSG_DONTWAIT) == 0;
}

/*
 * Calls the SLOW method and waits until the call reaches the server, which holds it without
 * answering. Returns the client's stream; the server's stream is w->unanswered_stream.
 */
static inline struct rpc_stream *start_held_call(struct world *w)
{
	struct rpc_stream *s = start_call(w, &methods[SLOW]);
	unsigned n_dispatched_before = w->n_dispatched_calls;

	RUN_UNTIL(w->n_dispatched_calls > n_dispatched_before);
	return s;
}
