/**
 * Opens bind sources that lie inside an "exposed" directory, where a container may have put links.
 * In a stack's directory, no link is followed. The others are the host paths that a limited operator
 * can write to, and there a link must stay inside. These functions block.
 */
#pragma once

#include "runtime/volume/volume.h"

/** Adds host paths, a string vector or NULL. They stay on record, since links outlast their makers. */
int vol_expose(const struct vol_store *s, char *const *dirs, struct sw_error *err) SW_MUST_CHECK;
/**
 * Sets *ret_fd to an O_PATH descriptor, which is to be mounted instead of `path`. Sets it to -1, and
 * creates nothing, if no exposed directory is around `path`. Fails with SW_EDENIED at a bad link.
 */
int vol_open_exposed(const struct vol_store *s, const char *path, bool create, int *ret_fd,
		     struct sw_error *err) SW_MUST_CHECK;
