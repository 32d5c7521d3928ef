/**
 * A short form of the record of what was placed, kept in an extended attribute of each directory.
 * So it goes wherever the data goes: to a mirror, into a backup, to another name. Containers can't
 * see it without CAP_SYS_ADMIN. docs/protocols/project-files.md has the format.
 */
#pragma once

#include "agent/project/workdir.h"
#include "base/strmap.h"

enum { MARK_HASH_SIZE = 6, MARK_TREE_SIZE = 16 };
enum {
	MARK_IS_WRITTEN = 1, /* containers have written to the place whose root this is */
	MARK_IS_PARTIAL = 2, /* some entries did not fit; such a file has a mark of its own */
};

struct mark_item { /* one entry as it was placed; a mode of 0 means that it was not */
	uint8_t name[MARK_HASH_SIZE], content[MARK_HASH_SIZE], mode[2], owner[2];
};

struct mark {
	struct mark_head {
		uint8_t version, flags;
		uint8_t n_placed[4]; /* how many entries the directory was given */
		char tree
			[MARK_TREE_SIZE]; /* begins the ID of the tree that a place is up to date with */
		struct mark_item self;
	} head;
	struct mark_item *items; /* the directory's entries */
	size_t n_items, cap_items;
	/* Not stored: */
	bool is_new;
	uint32_t n_on_record; /* the directory's entries in the node's own record */
};

struct mark_item mark_item_of(const Pb__ProjectEntry *e, const char *path);
uint32_t mark_item_mode(const struct mark_item *item);
uint32_t mark_count_placed(const struct mark *m);
/** Returns the item for the last component of `path`, or NULL. */
struct mark_item *mark_find(const struct mark *m, const char *path);

/** Returns NULL if there is none, or if it was made under another name. Free it with mark_free. */
struct mark *mark_read(const struct workdir *w, const char *path);
/** Like mark_read, but a renamed place stays the same place. */
struct mark *mark_read_root(const struct workdir *w, const char *place);
void mark_free(void *mark);
/** Marks the open directory as one that will be at `place`, and in which nothing was placed. */
void mark_as_new(int fd, const char *place);

/*
 * The functions below never fail: a mark that can't be written is removed, and the node's own
 * record then counts. Their changes are durable.
 */

/** Brings the marks up to date with changes that w->placed has taken in. */
void marks_note_changes(const struct workdir *w, const Pb__ProjectListing *changes);
/** `tree` is "" while the place is being changed. */
void marks_set_tree(const struct workdir *w, const char *place, const char *tree);
void marks_set_written(const struct workdir *w, const char *place);
bool marks_say_written(const struct workdir *w, const char *place);
