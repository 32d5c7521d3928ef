/**
 * Resolves a container's user and groups from the image's passwd and group files, whose contents
 * are not trusted. Does no I/O.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

struct rt_user {
	uint32_t uid, gid;
	uint32_t *groups; /* supplementary groups */
	size_t n_groups;
	char *home; /* the home directory; never NULL */
};

void rt_user_fini(struct rt_user *u);

/**
 * Resolves `user`, which is "" (meaning root), "name", "uid", "name:group" or "uid:gid".
 * `passwd_text` and `group_text` are the contents of /etc/passwd and /etc/group, or "" if the image
 * has none. `extra_groups` is a NULL-terminated list of supplementary groups, by name or number,
 * and may be NULL.
 */
int rt_user_resolve(const char *user, char *const *extra_groups, const char *passwd_text,
		    const char *group_text, struct rt_user *ret,
		    struct sw_error *err) SW_MUST_CHECK;
