/**
 * A stack's directory on this node, which holds the sources that containers can write to, and the
 * record of what the node itself put there. Containers may change it at any moment, so no link in
 * it is ever followed. A "place" is a source's path in it, such as "files/html".
 */
#pragma once

#include "base/error.h"
#include "runtime/project/scan.h"

struct workdir {
	char *path;
	int fd;
	Pb__ProjectListing *placed; /* NULL until workdir_load */
};

/** Creates the directory if need be. Call workdir_fini even if this fails. */
int workdir_open(struct workdir *w, const char *path, struct sw_error *err) SW_MUST_CHECK;
void workdir_fini(struct workdir *w);
/** Reads the record. Of the changes that a crash interrupted, it takes in those that were made. */
int workdir_load(struct workdir *w, struct sw_error *err) SW_MUST_CHECK;
/** Writes the record, with the changes that are about to be made, if any. */
int workdir_save(const struct workdir *w, Pb__ProjectListing *pending,
		 struct sw_error *err) SW_MUST_CHECK;
/** Takes the sorted changes into `placed`. */
void workdir_note_changes(struct workdir *w, const Pb__ProjectListing *changes);

/** These return a descriptor, or -1 with errno set. */
int workdir_open_path(const struct workdir *w, const char *path, int flags);
int workdir_open_parent(const struct workdir *w, const char *path);
/** Opens a directory or a regular file for reading, and nothing else. */
int workdir_open_entry(const struct workdir *w, const char *path);
/** Like mkdir -p. Something other than a link that is at `path` already is left alone. */
int workdir_make_dirs(const struct workdir *w, const char *path,
		      struct sw_error *err) SW_MUST_CHECK;
/** What is at `path`: NULL for nothing, and an entry of mode 0 for what can't be read. */
Pb__ProjectEntry *workdir_look(const struct workdir *w, const char *path);
int workdir_scan(const struct workdir *w, const char *path, struct scan *ret) SW_MUST_CHECK;
/**
 * Whether containers have ever been seen to write to the place. Owners, permissions and new empty
 * directories, such as mount points, don't count; a place that can't be read does. `found` is a
 * scan of the place, or NULL.
 */
bool workdir_is_written(const struct workdir *w, const char *place,
			const Pb__ProjectListing *found);
