/**
 * Writes the metrics of single containers (docs/reference/metrics.md). They have cAdvisor's names and
 * labels, for which dashboards and alerts are written. This module does no I/O.
 */
#pragma once

#include "agent/history/ledger.h"
#include "agent/history/survey.h"
#include "base/buf.h"
#include "proto/local.pb-c.h"
#include "proto/task_access.pb-c.h"

/**
 * `containers` are those that exist now, so a series ends with its container, however old `reading`
 * is. The reading's tasks must be in the order of their IDs.
 */
void container_metrics_write(const Pb__Container *containers, size_t n_containers,
			     const Pb__NodeUsage *reading, const struct survey_results *survey,
			     const struct ledger *ledger, int64_t now_ms, struct sw_buf *out);
