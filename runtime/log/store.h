/**
 * The store holds the logs of removed containers, in the state directory
 * (docs/formats/container-log.md). A log enters it by one rename of its directory, and the store has
 * no index, so a crash leaves nothing to repair. The functions may run in several threads at once.
 * All but log_store_dir_of block.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

/** The task that wrote a log. */
struct log_owner {
	const char *service;
	const char *stack; /* "" if there is none */
	uint32_t slot;
	uint64_t task_id;
};

/**
 * Returns where the log's directory belongs, which the caller frees, or NULL if the service's name
 * can't be part of a path.
 */
char *log_store_dir_of(const char *state_dir, const struct log_owner *owner);

struct log_store_visitor {
	/** Whether to list this service. */
	bool (*wants)(const char *service, const char *stack, void *arg);
	/** `path` is the log's newest file, which was last written at `last_ns`. */
	void (*on_log)(const struct log_owner *owner, const char *path, int64_t last_ns, void *arg);
	void *arg;
};

/**
 * Returns the time up to which lines of the listed services have been dropped, or 0. Unless it is
 * NULL, `ret_service` gets the name of the service that this time is of, or NULL. The caller
 * frees it.
 */
int64_t log_store_list(const char *state_dir, const struct log_store_visitor *v,
		       char **ret_service);

/**
 * Deletes the logs of the services that `v` wants. The logs at `live_paths`, a string vector, are
 * still with their containers: they are marked, so that the store ignores and deletes them on
 * arrival.
 */
int log_store_remove(const char *state_dir, const struct log_store_visitor *v,
		     char *const *live_paths, struct sw_error *err) SW_MUST_CHECK;

struct log_limits {
	int64_t now_ms, max_age_ms;
	uint64_t max_service_bytes;
	uint64_t bytes_to_free; /* for a disk that is running out of space */
	uint64_t spared_bytes;  /* for that, no service is cut below this size */
};

/** A log that is still with its container. */
struct live_log {
	char *path;     /* of its newest file */
	char *kept_dir; /* from log_store_dir_of */
};

/**
 * Deletes each service's oldest files until it is within the limits. `bytes_to_free` is taken from
 * the services that have the most. A live log counts toward its service's size, but loses only
 * rotated files, and none for max_service_bytes: its container has its own limit. Returns the number
 * of bytes freed.
 */
uint64_t log_store_sweep(const char *state_dir, const struct log_limits *limits,
			 const struct live_log *live, size_t n_live);
