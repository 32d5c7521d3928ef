/**
 * Manages this node's volumes. A volume's files are in the directory `dir`/NAME/_data, where `dir`
 * is the directory passed to vol_store_open. All functions are thread-safe, and most may block.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>

struct vol_store;

int vol_store_open(const char *dir, struct vol_store **ret, struct sw_error *err) SW_MUST_CHECK;
void vol_store_close(struct vol_store *s);

/** Whether the name matches [a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}. */
bool vol_name_is_valid(const char *name);

/**
 * Creates the volume if it does not exist, and marks it as used by the container. *ret_path
 * receives the path of the volume's data directory. Call vol_release even after a failure.
 *
 * `options` describe a file system to mount on that directory, such as an NFS share (see
 * options.h). They are saved when the volume is created; later calls must pass the same options or
 * none. Mounting may have to wait for a file server. The volume stays mounted until the last
 * container releases it.
 */
int vol_acquire(struct vol_store *s, const char *name, char *const *options,
		const char *container_id, char **ret_path, struct sw_error *err) SW_MUST_CHECK;
/** Creates a volume without options, unless one with that name exists. */
int vol_create(struct vol_store *s, const char *name, struct sw_error *err) SW_MUST_CHECK;
/**
 * Marks the volume as used by the container, without creating or mounting it. A restarted agent
 * calls this for the containers that already exist. Never blocks.
 */
void vol_mark_used(struct vol_store *s, const char *name, const char *container_id);
/** The reverse, for a volume that has no options. Never blocks. */
void vol_mark_unused(struct vol_store *s, const char *name, const char *container_id);
/**
 * Releases all of the container's volumes, and unmounts those that are no longer in use. May wait
 * for a file server.
 */
void vol_release(struct vol_store *s, const char *container_id);
/**
 * Unmounts like vol_release, for a container that may run again. Its volumes still count as used,
 * so that nothing removes them between two runs.
 */
void vol_suspend(struct vol_store *s, const char *container_id);

/**
 * Waits until no other thread is working on the volume, and keeps the others waiting until the claim
 * is released. Meanwhile, this thread must not acquire, release, rename or remove that volume.
 */
void vol_claim(struct vol_store *s, const char *name);
void vol_release_claim(struct vol_store *s, const char *name);

/** Whether the volume's data directory, `path`, is empty. */
bool vol_dir_is_empty(const char *path);
/**
 * Copies the contents of the directory `source_dir` (with owners, modes, times and links) into
 * `path`, the data directory of an empty volume.
 */
int vol_populate(const char *path, const char *source_dir, struct sw_error *err) SW_MUST_CHECK;

const char *vol_store_dir(const struct vol_store *s);
/** The path of `file`, such as "_data", in the volume's directory. The caller frees it. */
char *vol_path(const struct vol_store *s, const char *name, const char *file);
bool vol_exists(const struct vol_store *s, const char *name);
/**
 * Renames a container's anonymous volume, atomically and even while it is in use. Does nothing if
 * `from` is missing or `to` exists. The new name is first written to `note_path`, unless that is
 * NULL.
 */
int vol_rename(struct vol_store *s, const char *from, const char *to, const char *note_path,
	       struct sw_error *err) SW_MUST_CHECK;

/** Removes the anonymous volumes of a removed container. */
int vol_remove_anonymous(struct vol_store *s, const char *container_id,
			 struct sw_error *err) SW_MUST_CHECK;

/** The names of all volumes, sorted and NULL-terminated. *ret may be NULL if there are none. */
int vol_list(struct vol_store *s, char ***ret, struct sw_error *err) SW_MUST_CHECK;
/** The IDs of the containers that use the volume, NULL-terminated; NULL if there are none. */
char **vol_list_containers(struct vol_store *s, const char *name);
/** Removes the volume. Returns SW_EPRECOND while it is in use. */
int vol_remove(struct vol_store *s, const char *name, struct sw_error *err) SW_MUST_CHECK;

/* snapshot.c */
/** Creates the directory for a volume's data in an existing one. On btrfs, it is a subvolume. */
int vol_make_data_dir(const char *path, struct sw_error *err) SW_MUST_CHECK;
bool vol_can_snapshot(int fd);
/** Whether files in the directory can share their blocks, as on btrfs, and on xfs with reflinks. */
bool vol_can_clone(int dir_fd);
/** `path` must be on the same file system as the directory `fd`. */
int vol_snapshot(int fd, const char *path, struct sw_error *err) SW_MUST_CHECK;
void vol_remove_snapshot(const char *path);
