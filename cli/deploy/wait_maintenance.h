/** Waits until the nodes' proxies have begun or ended a service's maintenance page. */
#pragma once

#include "cli/client/waiting.h"

struct maintenance_change {
	const char *service;
	const Pb__HttpMaintenance *page; /* NULL if it was turned off */
	uint64_t service_id;
	uint64_t timeout_ms;
};

/** Prints what visitors get now. Fails, naming them, if nodes that are up don't confirm it in time. */
int maintenance_await(struct waiting *waiting, const struct maintenance_change *change,
		      struct sw_error *err) SW_MUST_CHECK;
