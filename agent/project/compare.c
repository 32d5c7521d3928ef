#include "agent/project/compare.h"

#include "agent/project/marks.h"
#include "agent/project/merge.h"
#include "agent/project/reset.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

enum { EARLIER_TREES_MAX = 4 };

static bool open_tree(struct tree *t, struct blobs *blobs, const char *id,
		      const Pb__ProjectComparison *c)
{
	return c->key.len == PROJECT_KEY_SIZE && project_tree_is_valid(id) &&
	       tree_open(t, blobs, id, c->key.data, NULL) == 0;
}

/* This spares a deploy that changes nothing the reading of the tree and of the record. */
static bool is_up_to_date(const struct workdir *w, const char *place, const char *tree_id)
{
	struct mark *root = mark_read_root(w, place);
	bool has_tree = root != NULL && strncmp(root->head.tree, tree_id, MARK_TREE_SIZE) == 0;

	mark_free(root);
	return has_tree;
}

Pb__ProjectConflict *compare_find_conflict(struct workdir *w, struct blobs *blobs,
					   const char *place, const Pb__ProjectComparison *c)
{
	sw_autofree char *due_for_reset =
		c->reset_id != 0 ? reset_find_due(w, place, c->reset_id) : NULL;
	sw_auto(tree) struct tree tree = {0};
	sw_auto(merge) struct merge m = {w, place, &tree, c->tree};

	if (due_for_reset != NULL || is_up_to_date(w, place, c->tree) ||
	    !open_tree(&tree, blobs, c->tree, c) || merge_foresee(&m, NULL) != 0 ||
	    m.conflict == NULL)
		return NULL;
	Pb__ProjectConflict *conflict = msg_new(&pb__project_conflict__descriptor);

	msg_set_str(&conflict->path, m.conflict);
	conflict->is_directory = m.would_remove;
	return conflict;
}

static bool is_in_listing(void *entry, const void *listing)
{
	return listing_find(listing, ((const Pb__ProjectEntry *)entry)->path) != NULL;
}

Pb__ProjectListing *compare_list_earlier(struct blobs *blobs, const Pb__ProjectComparison *c)
{
	sw_automsg Pb__ProjectListing *common = NULL;

	if (c->n_earlier_trees > EARLIER_TREES_MAX)
		return NULL;
	for (size_t i = 0; i < c->n_earlier_trees; i++) {
		sw_auto(tree) struct tree tree = {0};

		if (!open_tree(&tree, blobs, c->earlier_trees[i], c))
			return NULL;
		if (common == NULL)
			common = take_ptr(&tree.listing);
		else
			msg_filter(common->entries, &common->n_entries, is_in_listing,
				   tree.listing);
	}
	return take_ptr(&common);
}
