/** The leader's side of targets that keep the cluster (docs/protocols/saved-cluster.md). */
#pragma once

#include "manager/control/internal.h"
#include "proto/saved_cluster.pb-c.h"

/* cluster_saves.c: decides when to save, and records the outcome. */
struct cluster_saves *cluster_saves_new(struct control *c);
void cluster_saves_on_change(struct cluster_saves *saves, const struct store_change *change);
void cluster_saves_set_is_leader(struct control *c, bool is_leader);
void cluster_saves_close(struct cluster_saves *saves);
/** Call this once the control's refcount has reached zero. */
void cluster_saves_free(struct cluster_saves *saves);

/* save_upload.c: sends one state, with the releases, to the agent that runs restic. */
struct save_upload;
/**
 * `outcome` has `saved_ms`, `snapshot` and `lacks` after a success, and `error` otherwise. The upload
 * is freed after this call.
 */
typedef void save_upload_done_fn(void *arg, const Pb__KeptState *outcome);
/** `earlier` maps names to KeptRelease messages that the stacks may no longer have. */
int save_upload_start(struct control *c, const Pb__BackupTarget *target,
		      const struct sw_strmap *earlier, save_upload_done_fn *on_done, void *arg,
		      struct save_upload **ret, struct sw_error *err) SW_MUST_CHECK;
/** `on_done` follows later. */
void save_upload_cancel(struct save_upload *upload);
/** Returns the point of the project's backup to `target` that the group's row has, or NULL. */
const Pb__ProjectPoint *saved_cluster_point_of_group(const Pb__VolumeGroup *g, const char *target);

/* saved_calls.c */
/** Refuses a change of a target that the caller may not make, or may not have meant. */
int saved_cluster_check_target_change(const struct store *s, bool is_local,
				      const Pb__BackupTargetSetRequest *r,
				      struct sw_error *err) SW_MUST_CHECK;
/** Tells the client of a rollback to `g` if only a target may have that generation's sent files. */
void saved_cluster_note_rollback(const struct store *s, const Pb__StackGeneration *g,
				 Pb__StackApplyReply *reply);
/** Reads the release that the operation awaits from its target, and deploys it as by ctl_start_own_write. */
void saved_cluster_deploy_awaited(struct control *c, const Pb__GroupOperation *op,
				  ctl_write_cb *on_end, void *arg);
