/** Writes metrics in Prometheus's text format. Does no I/O. */
#pragma once

#include "base/buf.h"

/** A metric whose samples are being written. */
struct sw_metric {
	struct sw_buf *out;
	const char *name;
};

/** `type` is "gauge" or "counter". Add all of a metric's samples before the next metric begins. */
struct sw_metric sw_metric_begin(struct sw_buf *out, const char *name, const char *type,
				 const char *help);
/** Adds a sample. The variable arguments are label names and values in pairs, followed by NULL. */
void sw_metric_add(struct sw_metric m, double value, ...) __attribute__((sentinel));
/** Appends a label to a list for sw_metric_add_labeled, which suits labels that many samples share. */
void sw_metric_append_label(struct sw_buf *labels, const char *name, const char *value);
void sw_metric_add_labeled(struct sw_metric m, double value, const char *labels);
/** Writes a gauge with one sample and no labels. */
void sw_metric_write_gauge(struct sw_buf *out, const char *name, const char *help, double value);

enum { SW_HISTOGRAM_BUCKETS = 12 };

/** A histogram of durations, with buckets from 5 ms to 10 s. A zeroed struct is empty. */
struct sw_histogram {
	uint64_t counts[SW_HISTOGRAM_BUCKETS];
	double sum; /* the total of all durations, in seconds */
};

void sw_histogram_observe(struct sw_histogram *h, double seconds);
/**
 * Estimates the duration in seconds that the share `q` of the durations did not exceed, as
 * Prometheus does. The histogram must not be empty.
 */
double sw_histogram_quantile(const struct sw_histogram *h, double q);
void sw_histogram_write(const struct sw_histogram *h, struct sw_buf *out, const char *name,
			const char *help);
/** Adds a histogram to a metric of that type. `label` may be NULL. */
void sw_histogram_add(const struct sw_histogram *h, struct sw_metric m, const char *label,
		      const char *value);
