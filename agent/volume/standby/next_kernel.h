/** Finds out whether this host will still have DRBD after its next reboot. */
#pragma once

#include "base/error.h"

/** A package for one version of the kernel would not follow upgrades, so these are meta packages. */
#define DRBD_MODULE_ADVICE                                                                      \
	"install a kernel that has it. On Ubuntu, that is the package linux-image-generic, or " \
	"for a cloud's kernel before 25.10, linux-modules-extra-aws, -azure or -gcp"

/**
 * Fails if the newest kernel installed under `root` is newer than `running`, and lacks a module that
 * we can use. `root` is "" for the host. This blocks.
 */
int next_kernel_check(const char *root, const char *running, struct sw_error *err) SW_MUST_CHECK;
/** Begins or ends the trouble about that. A node without synchronous disks has none. */
void next_kernel_report(const char *disks_dir);
