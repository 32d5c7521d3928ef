/**
 * Runs the host check's container. It is confined like a task, and has a network interface, but its
 * only program is swarm-shim, so it needs no image.
 *
 * These calls block, and move the thread to other network namespaces. Make them on a short-lived
 * thread with a private mount namespace, and on only one at a time.
 */
#pragma once

#include "base/error.h"

struct trial {
	const char *dir;     /* is created; the caller removes it after trial_unmount */
	const char *runtime; /* the OCI runtime's name or path */
	const char *shim, *cgroup_parent; /* as in rt_options */
};

/** Mounts the container's root file system, which is an overlayfs in `dir`. */
int trial_mount_root(const struct trial *t, struct sw_error *err) SW_MUST_CHECK;
/** Succeeds if the container has started, changed its files, sent a packet and exited. */
int trial_run(const struct trial *t, struct sw_error *err) SW_MUST_CHECK;
/** Undoes the mounts of both functions, even if they failed. */
void trial_unmount(const struct trial *t);
