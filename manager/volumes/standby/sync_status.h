/** The part of status.h for groups with a synchronous standby. */
#pragma once

#include "manager/volumes/status.h"

/** With fewer managers, the loss of one node can leave nobody to decide who may write. */
enum { SYNC_MANAGERS_MIN = 3 };
/** Counts the managers, including those that are down. */
size_t sync_count_managers(const struct store *s);

/** Like group_describe_disks. The caller frees the result. */
char *sync_describe(const struct store *s, const Pb__VolumeGroup *g);
/** When being on one disk becomes a problem, or 0 if the group is on two. */
int64_t sync_due_ms(const struct store *s, const Pb__VolumeGroup *g);
/** `sched` may be NULL. */
void sync_list_alerts(const struct store *s, const struct sched *sched, const Pb__VolumeGroup *g,
		      int64_t now_ms, volume_alert_fn *fn, void *arg);
