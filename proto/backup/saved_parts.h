/**
 * What a repository's tags say about the parts that it keeps, and what follows from that: which state
 * is the newest, and which snapshots may go (docs/protocols/saved-cluster.md). This module does no I/O.
 */
#pragma once

#include "base/error.h"
#include "base/strmap.h"

#include <stdint.h>

/* The name of a part is the first of these, or begins with one of the others. */
#define SAVED_STATE   "state"
#define SAVED_RELEASE "release:"
#define SAVED_IMAGE   "image:"
#define SAVED_LAYER   "layer:"
#define SAVED_TREE    "tree:"

struct saved_part {
	char *name, *snapshot, *origin;
	char **needs;      /* the names of other parts */
	char **references; /* of an image */
	uint64_t order;    /* of a state */
	int64_t saved_ms;  /* of a state */
};

/** A zeroed struct is an empty list. */
struct saved_list {
	struct saved_part **parts; /* in the order in which they were added */
	size_t n_parts, capacity;
	struct sw_strmap by_name;       /* the last part with each name */
	struct sw_strmap named_by_data; /* a set: the releases that projects' backups name */
};

void saved_list_fini(struct saved_list *list);
/** Takes note of any snapshot of the repository. `tags` is a string vector. */
void saved_list_add(struct saved_list *list, const char *snapshot, const char *origin,
		    char *const *tags);
/** Returns the tags for a part, as a string vector that the caller frees. */
char **saved_part_list_tags(const struct saved_part *part);

const struct saved_part *saved_list_find(const struct saved_list *list, const char *name);
/** Whether the list has the part, and those that it needs directly. */
bool saved_list_has_whole(const struct saved_list *list, const char *name);
/** Finds the image that a spec means by `reference`, or returns NULL. */
const struct saved_part *saved_list_find_image(const struct saved_list *list,
					       const char *reference);

uint64_t saved_list_next_order(const struct saved_list *list);

/** Which states will do. A zeroed struct takes any. */
struct saved_wish {
	const char *origin;   /* if NULL, the choice fails rather than guess between origins */
	int64_t until_ms;     /* 0 = no limit */
	char *const *damaged; /* the IDs of snapshots to pass over */
	size_t n_damaged;
};

/** Picks the newest state that will do. `where` names the repository in messages. */
int saved_list_pick_state(const struct saved_list *list, const struct saved_wish *wish,
			  const char *where, const struct saved_part **ret,
			  struct sw_error *err) SW_MUST_CHECK;

/**
 * Returns the IDs of the snapshots of `origin` that nothing needs, as a string vector that the caller
 * frees. *ret_has_bulk says whether layers or trees are among them.
 */
char **saved_list_expired(const struct saved_list *list, const char *origin, bool *ret_has_bulk);
