/** Examines containers on a few threads: gathers their facts (facts.h), and applies the conditions. */
#pragma once

#include "proto/dispatch.pb-c.h"
#include "runtime/container/container.h"

enum occasion { OCCASION_ROUTINE, OCCASION_FAILED_CHECK, OCCASION_FAILURE };

/** What only the container's task knows. */
struct circumstances {
	enum occasion occasion;
	const Pb__Revision *revision;
	const char *arch;  /* the kernel's name for the node's architecture */
	const char *error; /* why the container could not be started, or was stopped; or "" */
	const char *probe_output; /* of the probe that has just failed, or "" */
	int64_t started_ms;       /* wall clock */
	int exit_code;
	bool is_young;          /* the program was started only seconds ago */
	bool may_be_setting_up; /* it was started so recently that its entry script may still be at work */
	bool has_egress;
	bool is_check_overdue; /* the health check's start period is over */
	bool searches_mounts;  /* for files that it can't write, even if its log has no complaint */
	bool is_brief;         /* only a database among its own files is looked for */
};

struct examiner;
/** `found` has nothing but diagnoses. */
typedef void examiner_done_fn(void *arg, const Pb__TaskStatus *found);

struct examiner *examiner_new(uv_loop_t *loop, struct img_store *images, struct vol_store *volumes);
/**
 * Copies what it needs, so the container may be removed meanwhile. The caller bounds the queue, by
 * asking about each container once at a time. `done` may be late if a file server hangs.
 */
void examiner_add(struct examiner *e, const struct rt_container *c,
		  const struct circumstances *circumstances, examiner_done_fn *done, void *arg);
