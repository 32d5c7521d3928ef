/** This node's blobs, in a database that is created on first use. For any thread but the loop's. */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "runtime/project/blob.h"

struct blobs;

struct blobs *blobs_new(const char *dir);
void blobs_free(struct blobs *b);
/** The blobs are on disk when this returns. */
int blobs_put(struct blobs *b, const ProtobufCBinaryData *blobs, size_t n,
	      struct sw_error *err) SW_MUST_CHECK;
/** A damaged blob is deleted, so that it will be fetched again. The caller frees ret->data. */
int blobs_get(struct blobs *b, const uint8_t id[BLOB_ID_SIZE], ProtobufCBinaryData *ret,
	      struct sw_error *err) SW_MUST_CHECK;
int blobs_get_index(struct blobs *b, const char *tree, Pb__ProjectIndex **ret,
		    struct sw_error *err) SW_MUST_CHECK;
/**
 * Appends the IDs that the tree lacks to `ret`: only the tree's own, as long as its index is
 * missing. The tree counts as used now.
 */
int blobs_find_missing(struct blobs *b, const char *tree, struct sw_buf *ret,
		       struct sw_error *err) SW_MUST_CHECK;
bool blobs_has_tree(struct blobs *b, const char *tree);
/** Returns the trees that were last used before `wall_ms`. */
char **blobs_list_trees(struct blobs *b, int64_t wall_ms);
/** Deletes those of `trees` that were last used before `wall_ms`, and blobs that no tree has. */
int blobs_remove_trees(struct blobs *b, char *const *trees, size_t n, int64_t wall_ms,
		       struct sw_error *err) SW_MUST_CHECK;
