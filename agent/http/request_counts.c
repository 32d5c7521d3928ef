#include "agent/http/request_counts.h"

#include "base/mem.h"
#include "base/metrics.h"
#include "proto/monitor/history_figures.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"

#include <stdio.h>
#include <string.h>

enum { ROUTES_MAX = 2000, STATUSES_MAX = 40 }; /* a task can invent any number of statuses */

struct route_counts {
	struct sw_histogram durations;
	int64_t last_ms;
	struct recent_counts { /* since the last sample */
		uint64_t n_requests, n_errors;
		struct sw_histogram durations;
	} recent;
	size_t n_statuses;
	struct status_count {
		unsigned status;
		bool is_by_task;
		uint64_t n;
	} statuses[STATUSES_MAX];
};

void request_counts_fini(struct request_counts *c)
{
	sw_strmap_fini(&c->routes, free);
}

static void forget_idlest_route(struct request_counts *c)
{
	const struct sw_strmap_entry *idlest = c->routes.entries;

	for (const struct sw_strmap_entry *e = idlest; e < c->routes.entries + c->routes.n_entries;
	     e++)
		if (((struct route_counts *)e->value)->last_ms <
		    ((struct route_counts *)idlest->value)->last_ms)
			idlest = e;
	free(sw_strmap_remove(&c->routes, idlest->key));
}

static struct route_counts *find_route(struct request_counts *c, struct http_log_text route)
{
	struct http_place name = {0};
	struct route_counts *counts;

	memcpy(name.text, route.text, route.len < sizeof name.text ? route.len : 0);
	if ((counts = sw_strmap_get(&c->routes, name.text)) != NULL)
		return counts;
	if (c->routes.n_entries == ROUTES_MAX)
		forget_idlest_route(c);
	sw_strmap_set(&c->routes, name.text, counts = sw_new(struct route_counts));
	return counts;
}

void request_counts_add(struct request_counts *c, const struct http_log_entry *e)
{
	struct route_counts *r = find_route(c, e->fields[HTTP_LOG_ROUTE]);
	size_t i = 0;

	r->last_ms = e->time_ms;
	/* A WebSocket's duration is no latency. */
	if (e->duration_ms >= 0 && e->status != 101) {
		sw_histogram_observe(&r->durations, (double)e->duration_ms / 1000);
		sw_histogram_observe(&r->recent.durations, (double)e->duration_ms / 1000);
	}
	r->recent.n_requests++;
	r->recent.n_errors += e->status >= 500 && !e->is_maintenance;
	while (i < r->n_statuses &&
	       (r->statuses[i].status != e->status || r->statuses[i].is_by_task != e->is_by_task))
		i++;
	if (i == STATUSES_MAX)
		return;
	if (i == r->n_statuses)
		r->statuses[r->n_statuses++] = (struct status_count){e->status, e->is_by_task};
	r->statuses[i].n++;
}

void request_counts_write(const struct request_counts *c, struct sw_buf *out)
{
	const struct sw_strmap_entry *end = c->routes.entries + c->routes.n_entries;
	struct sw_metric m = sw_metric_begin(out, "swarm_http_requests_total", "counter",
					     "Requests at this node, by route, status, and whether "
					     "a task or the proxy answered.");

	for (const struct sw_strmap_entry *e = c->routes.entries; e != end; e++) {
		const struct route_counts *r = e->value;

		for (const struct status_count *s = r->statuses; s < r->statuses + r->n_statuses;
		     s++) {
			char code[8];

			snprintf(code, sizeof code, "%u", s->status);
			sw_metric_add(m, (double)s->n, "route", e->key, "code", code, "by",
				      s->is_by_task ? "task" : "proxy", NULL);
		}
	}
	m = sw_metric_begin(out, "swarm_http_request_duration_seconds", "histogram",
			    "Time from the beginning of a request to the end of its response.");
	for (const struct sw_strmap_entry *e = c->routes.entries; e != end; e++)
		sw_histogram_add(&((struct route_counts *)e->value)->durations, m, "route", e->key);
}

void request_counts_take_sample(struct request_counts *c, Pb__HistorySample *sample)
{
	for (size_t i = 0, n_rows = 0; i < c->routes.n_entries; i++) {
		const char *name = c->routes.entries[i].key;
		struct recent_counts *r =
			&((struct route_counts *)c->routes.entries[i].value)->recent;

		if (r->n_requests > 0 && *name != 0 && n_rows++ < HISTORY_SUBJECTS_MAX) {
			Pb__HistoryRow *row =
				history_row_new(PB__HISTORY_KIND__HISTORY_ROUTE, name);

			row->values[ROUTE_REQUESTS] = r->n_requests;
			row->values[ROUTE_ERRORS] = r->n_errors;
			row->values[ROUTE_DURATION_US] = (uint64_t)(r->durations.sum * 1e6 + 0.5);
			memcpy(row->values + ROUTE_BUCKETS, r->durations.counts,
			       sizeof r->durations.counts);
			msg_add(&sample->rows, &sample->n_rows, row);
		}
		*r = (struct recent_counts){0};
	}
}
