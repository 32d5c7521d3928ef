/**
 * Manages this node's volumes. Each is a folder, DIR/NAME/_data. A volume's "user" is the ID of a
 * container that uses it. The functions may block, and are thread-safe.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>

struct vol_store;

int vol_open(const char *dir, struct vol_store **ret, struct sw_error *err) SW_MUST_CHECK;
void vol_close(struct vol_store *s);

/** Whether the name matches [a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}. */
bool vol_name_is_valid(const char *name);

/**
 * Creates the volume when it is first used, and marks it as used by `user`. *ret_path receives the
 * path of its data folder. `options` (options.h) are stored with a new volume; later users must
 * pass the same options or none. A volume with options stays mounted until its last user releases
 * it; mounting may wait for a file server. Call vol_release even after a failure.
 */
int vol_use(struct vol_store *s, const char *name, char *const *options, const char *user,
	    char **ret_path, struct sw_error *err) SW_MUST_CHECK;
/**
 * Marks the volume as used by `user`, but creates and mounts nothing. A restarted agent calls it
 * for the containers that already exist. Never blocks.
 */
void vol_mark_used(struct vol_store *s, const char *name, const char *user);
/**
 * Ends all uses by `user`, and unmounts volumes that nobody uses any more. May wait for a file
 * server.
 */
void vol_release(struct vol_store *s, const char *user);

/** Whether the volume's data folder, `path`, is empty. */
bool vol_is_empty(const char *path);
/**
 * Copies the contents of the folder `from` (with owners, modes, times and links) into `path`, the
 * data folder of an empty volume.
 */
int vol_populate(const char *path, const char *from, struct sw_error *err) SW_MUST_CHECK;

/**
 * The name of the anonymous volume for the i-th mount of the container `user`. The caller frees the
 * result.
 */
char *vol_anonymous_name(const char *user, size_t i);
/**
 * Returns the user that an anonymous volume belongs to, or NULL for other volumes. The caller frees
 * the result.
 */
char *vol_anonymous_user(const char *name);
/** Removes the anonymous volumes of a removed container. */
int vol_remove_anonymous(struct vol_store *s, const char *user, struct sw_error *err) SW_MUST_CHECK;

/** The names of all volumes, sorted and NULL-terminated. *ret may be NULL if there are none. */
int vol_list(struct vol_store *s, char ***ret, struct sw_error *err) SW_MUST_CHECK;
/** The users of the volume, NULL-terminated; NULL if there are none. */
char **vol_users(struct vol_store *s, const char *name);
/** Removes the volume. Returns SW_EPRECOND while it is in use. */
int vol_remove(struct vol_store *s, const char *name, struct sw_error *err) SW_MUST_CHECK;
