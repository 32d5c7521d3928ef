/** The state of struct peers, for peers*.c only. */
#pragma once

#include "agent/image/peers.h"
#include "base/list.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/strmap.h"
#include "proto/peer.pb-c.h"

#include <pthread.h>

enum { PEERS_CALL_MS = 20000 };

struct peers {
	struct peers_env env;
	struct img_peers source;
	struct sw_strmap channels; /* address -> struct rpc_channel */
	/* fetching: peers_fetch.c */
	uv_async_t wake;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct sw_list requests; /* not handled by the loop yet */
	struct sw_list layer_requests;
	/* reporting: peers_report.c */
	struct sw_timer report_timer;
	struct sw_job job;
	struct img_image **images;
	size_t n_images;
	struct sw_error list_error;
	/* The store's change counter at the last report, and when `images` was listed. */
	uint64_t reported_changes, listed_changes;
	struct sw_strmap reported; /* image ID -> fingerprint of what was last reported */
	bool busy, reported_once;
	struct sw_list waiters; /* struct waiter */
	unsigned uploads;       /* number of layers being sent: peers_serve.c */
};

void peers_fetch_open(struct peers *p);

void peers_report_open(struct peers *p);
