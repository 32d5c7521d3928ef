/**
 * Compares the mounts of a preview's files with the data that exists. If data is left behind while a
 * mount starts empty, only the user knows whether that is a rename (docs/reference/previews.md).
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/** Lists what the project has written, whether or not a backup can hold it. The caller frees that. */
Pb__StackBackupsReply *preview_mounts_list_data(const struct store_tx *tx, const char *project);
/** Returns NULL for an anonymous volume, and for a path on the host. The caller frees the name. */
char *preview_mounts_name_copy(const Pb__PreviewCopyRequest *r, const char *project,
			       const Pb__BackupItem *item);
bool preview_mounts_choose_service(const Pb__PreviewCopyRequest *r, const char *project,
				   const Pb__BackupItem *item);
/** Whether the preview is to get a copy of the project's data. */
bool preview_mounts_want(const Pb__PreviewCopyRequest *r, const char *project,
			 const Pb__BackupItem *item);
/** If the data is carried, makes `item` say where the parent would have it after the deploy. */
void preview_mounts_carry(const Pb__PreviewCopyRequest *r, const char *parent,
			  Pb__BackupItem *item);
/**
 * Sets the `carried` of the request's mounts. Sets *ret_doubt to what PreviewCopyReply.doubt says,
 * which the caller frees, or to NULL.
 */
int preview_mounts_review(const struct store_tx *tx, const Pb__Preview *preview,
			  Pb__PreviewCopyRequest *r, char **ret_doubt,
			  struct sw_error *err) SW_MUST_CHECK;
