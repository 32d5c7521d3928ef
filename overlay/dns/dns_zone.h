/**
 * Resolves task and service names for a sandbox (a container's network namespace) by searching the
 * sandbox's networks. This module does no I/O.
 */
#pragma once

#include "base/rand.h"
#include "overlay/dns/dns_msg.h"
#include "overlay/model/view.h"

enum { ZONE_ADDRESSES_MAX = 256, ZONE_TTL_SECONDS = 3 };

enum zone_verdict {
	ZONE_ANSWER,            /* the result is filled in, but may contain no records */
	ZONE_FORWARD,           /* the name does not belong to the cluster */
	ZONE_NOT_YET_REACHABLE, /* the kernel has no route to any of the addresses yet */
};

/** The task that asks. */
struct zone_client {
	uint64_t task_id;
	bool is_starting; /* this node knows so, whether or not the views say so yet */
	/* Its service's name and aliases yield its own address first, and never the virtual IP. */
	bool owns_names;
};

struct zone_result {
	uint32_t addresses[ZONE_ADDRESSES_MAX]; /* shuffled */
	size_t n_addresses;
	char ptr_name[DNS_NAME_SIZE]; /* the name for a PTR record, or empty */
};

/**
 * Looks up the queried name in `views`, which list the services and tasks in each of the sandbox's
 * networks. `rand` is used to shuffle the addresses.
 */
enum zone_verdict zone_lookup(const struct view *const *views, size_t n_views,
			      const struct zone_client *client, const struct dns_query *q,
			      struct sw_rand *rand, struct zone_result *ret);
