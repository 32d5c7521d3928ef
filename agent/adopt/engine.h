/** Calls the API of a Docker engine on this host. All functions block. */
#pragma once

#include "base/error.h"
#include "proto/adopt.pb-c.h"

#include <stdbool.h>

struct engine {
	const char *socket;
	uint64_t timeout_ms; /* for each call */
};

/** Whether the path leads to a socket other than our own Docker API in `run_dir`. */
bool engine_exists(const char *socket, const char *run_dir);
/** Makes the calls concurrently, and adds their answers to `reply` in the same order. */
int engine_call_all(const struct engine *e, Pb__DockerCall *const *calls, size_t n,
		    Pb__NodeAdoptReply *reply, struct sw_error *err) SW_MUST_CHECK;
/** Writes the image to `fd`, as `docker save` does. */
int engine_save_image(const struct engine *e, const char *id, int fd,
		      struct sw_error *err) SW_MUST_CHECK;
