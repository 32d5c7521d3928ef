/**
 * Brings a place in a stack's directory up to date with a tree. It changes only the entries in
 * which the tree differs from what the node put there before, and only if containers have changed
 * none of those. A place that containers have written to loses no entry, and keeps its modes.
 */
#pragma once

#include "agent/project/tree.h"
#include "agent/project/workdir.h"

struct merge {
	/* Set by the caller: */
	struct workdir *workdir;
	const char *place;
	const struct tree *tree;
	const char *tree_id;
	/* Set by merge_plan: */
	Pb__ProjectListing
		*changes;     /* by their paths in the stack's directory; mode 0 is a removal */
	bool is_first;        /* the node has put nothing in the place yet */
	const char *conflict; /* a path in the tree that both sides have changed, or NULL */
	bool would_remove;    /* the conflict is a directory of files, where the tree has none */
	/* Set by merge_apply, if any mode changes: */
	bool is_data; /* containers have written to the place */
};

/** Only finds the changes and any conflict, for a tree that may never be merged. */
int merge_foresee(struct merge *m, struct sw_error *err) SW_MUST_CHECK;
/** Changes no file. Fails if the disk has no room for the changes. */
int merge_plan(struct merge *m, struct sw_error *err) SW_MUST_CHECK;
/** Makes the planned changes, unless there is a conflict by now. */
int merge_apply(struct merge *m, struct sw_error *err) SW_MUST_CHECK;
void merge_fini(struct merge *m);
/**
 * Takes the entries off the record, and removes those that containers have not changed, even from a
 * place that they have written to. The record must be loaded.
 */
int merge_remove(struct workdir *w, const char *place, Pb__ProjectListing *removals,
		 struct sw_error *err) SW_MUST_CHECK;

/**
 * A container that has a file mounted keeps writing to it after it has been replaced, so replaced
 * files are kept. Returns the path of one that has since changed, or NULL; the caller frees it. If
 * `prune` is set, deletes the others.
 */
char *merge_find_late_write(const struct workdir *w, const char *place, bool prune);
