/** Runs the table of this node's self-checks (base/self_check.h). There is one, which is never freed. */
#pragma once

#include "base/loop.h"

enum part {
	PART_DISK,
	PART_SPACE,
	PART_MANAGER,
	PART_PROXY,
	PART_OVERLAY,
	PART_IMAGES,
	PART_AGENT,
	PART_COUNT,
};

struct self_checks;

struct self_checks_env {
	uv_loop_t *loop;
	void *parts[PART_COUNT]; /* what the functions of each row take; never freed */
	/** Called within a second of each change of the troubles, whether or not a check made it. */
	void (*on_change)(void *arg);
	void *arg;
};

struct self_checks *self_checks_new(const struct self_checks_env *env);
/**
 * Says why a task with that image may have failed to start: checks the disk and the image anew, and
 * calls `cb` within seconds with the fault or NULL. Without `cb`, only has the image verified soon.
 * An empty name stands for no image.
 */
void self_checks_diagnose(struct self_checks *s, const char *image,
			  void (*cb)(void *arg, const char *fault), void *arg);
