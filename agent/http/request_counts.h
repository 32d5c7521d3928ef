/** Counts a node's requests by route and status, for its metrics. This module does no I/O. */
#pragma once

#include "base/buf.h"
#include "base/strmap.h"
#include "proto/history.pb-c.h"
#include "proto/route/http_log.h"

/** All zeros is empty. */
struct request_counts {
	struct sw_strmap routes; /* owns its values */
};

void request_counts_fini(struct request_counts *c);
/** If there are too many routes, the one that has been idle for longest is forgotten. */
void request_counts_add(struct request_counts *c, const struct http_log_entry *e);
void request_counts_write(const struct request_counts *c, struct sw_buf *out);
/** Adds a row for each route that has had requests since the previous call. */
void request_counts_take_sample(struct request_counts *c, Pb__HistorySample *sample);
