/**
 * What a tag means on this cluster. Under the pull policy `missing`, a deploy goes by this record, as
 * Compose goes by its host's tags. Only these move a tag:
 *
 * - a user's pull or `tag` on a manager's node, and `compose pull` on any node;
 * - a deploy that takes what the registry has just answered;
 * - a build or a load, which ends the record, since the managers prefer such an image anyway.
 *
 * A task never does, because its service may be pinned to a digest that the tag has long left. The
 * record has a digest and not an image, so it needs no worker's word.
 */
#pragma once

#include "manager/store/tx.h"

struct control;

/** Returns the record of a full name, or NULL. */
const Pb__ImageTag *image_tags_find(const struct store *store, const char *name);

/** This and the next two take a full name. */
void image_tags_move_by_hand(struct store_tx *tx, const char *name, const char *digest);
/** While a service is pinned by the tag, its removal stays on record (proto/image/removed_tag.h). */
void image_tags_remove_by_hand(struct store_tx *tx, const char *name);
void image_tags_forget(struct store_tx *tx, const char *name);
/** Forgets the tags whose images no node has any more, or has ever fetched. */
void image_tags_forget_unused(struct store_tx *tx);

/** Remembers the registry's answer for a full name, in this manager's memory. */
void image_tags_note_answer(struct control *c, const char *name, const char *digest,
			    int64_t now_ms);
/** Moves the service's tags if it is pinned to an answer that came after their last move. */
void image_tags_follow_deploy(const struct control *c, struct store_tx *tx,
			      const Pb__ServiceSpec *spec);

/** Whether one of the node's tasks is pinned to the reference's digest by a tag that means another. */
bool image_tags_task_lags(const struct store *store, uint64_t node_id, const char *reference);
