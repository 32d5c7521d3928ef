/** Finds the deploys and alerts that the cluster's state still tells of. This module does no I/O. */
#pragma once

#include "manager/store/store.h"
#include "proto/history.pb-c.h"

/** Returns the marks for the events from `since_ms` on, and for all open alerts. The caller frees them. */
Pb__KeptMarks *marks_from_store(const struct store *s, int64_t since_ms);
/** Whether the cluster has an open alert with this mark's key. */
bool marks_alert_is_open(const struct store *s, const Pb__KeptMark *m);
