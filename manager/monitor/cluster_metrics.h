/** Formats the metrics of the cluster's nodes, services and tasks. This module does no I/O. */
#pragma once

#include "base/buf.h"
#include "manager/store/store.h"

/** Counters that can't be derived from the current state. A zeroed struct is empty. */
struct cluster_metrics {
	/* An ordered map from service ID to an array with one counter per failure reason. */
	struct ordered_map failures;
};

/** Frees the counters and leaves `c` empty. */
void cluster_metrics_fini(struct cluster_metrics *c);
/** Updates the counters if the change shows that a task has failed or restarted. */
void cluster_metrics_on_change(struct cluster_metrics *c, const struct store_change *change);
/** Writes the metrics to `out`. This takes time proportional to the number of tasks. */
void cluster_metrics_write(const struct cluster_metrics *c, const struct store *s,
			   struct sw_buf *out);
