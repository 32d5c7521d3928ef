/** Describes VolumeGroups for operators. */
#pragma once

#include "base/buf.h"
#include "manager/sched/sched.h"

/** Something about a volume that needs attention. The strings last only for the call. */
struct volume_alert {
	const char *name;    /* the volume, for display */
	const char *phrase;  /* what follows the name, as in "has no standby" */
	const char *detail;  /* may be empty */
	const char *command; /* what to run next */
	int64_t since_ms;
};
typedef void volume_alert_fn(void *arg, const struct volume_alert *alert);

/** If `sched` is NULL, standbys' nodes are not checked for room. */
void volumes_list_alerts(const struct store *s, const struct sched *sched, int64_t now_ms,
			 volume_alert_fn *fn, void *arg);
/** Returns a sentence that names the data which awaits its first backup, or NULL. The caller frees it. */
char *volumes_name_unsaved(const struct store *s);
/** Appends lines about the groups that the service uses to a repeated field. */
void volumes_explain(const struct store *s, const struct sched *sched, const Pb__Service *service,
		     int64_t now_ms, char ***lines, size_t *n_lines);
/** Fills in all but `n_bytes`. */
void volumes_describe(const struct store *s, const Pb__VolumeGroup *g,
		      Pb__VolumeStatusReply *reply);
void volumes_write_metrics(const struct store *s, struct sw_buf *out);
