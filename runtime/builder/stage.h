/**
 * A stage of a build is a FROM line and the instructions that follow it. Each stage runs on its own
 * thread and waits for its dependencies: the stages that it is based on or copies files from.
 */
#pragma once

#include "runtime/builder/build.h"
#include "runtime/builder/image.h"

#include <pthread.h>

struct step;

enum stage_state { STAGE_NOT_STARTED, STAGE_RUNNING, STAGE_DONE, STAGE_FAILED };

struct stage {
	struct build *build;
	size_t index; /* the position in the Dockerfile, counted from 0 */
	pthread_t thread;
	bool has_thread; /* there is a thread to join */
	enum stage_state state;
	struct build_target target; /* what its programs are built for */
	struct bld_image image;     /* the image that the stage built; valid in STAGE_DONE */
};

/**
 * Sets the global ARGs: the predefined ones, such as TARGETARCH, and those declared before the
 * first FROM. Call this before any stage starts.
 */
int stage_resolve_global_args(struct build *b, struct sw_error *err) SW_MUST_CHECK;
/** Starts the stage and all of its dependencies, so that they run in parallel. */
void stage_start(struct build *b, size_t index);
/**
 * Starts the stage if it has not been started, and waits for it to finish. Returns an error if the
 * stage failed.
 */
int stage_wait(struct build *b, size_t index, struct sw_error *err) SW_MUST_CHECK;
/**
 * Finds or pulls an image, which lasts until the build ends. The progress display shows the operation
 * as a step titled "FROM name".
 */
int stage_load_image(const struct step *user, const char *name, const struct build_target *target,
		     const struct bld_image **ret) SW_MUST_CHECK;
