/* Finds this host's OCI runtime (a program such as crun), and keeps trying if there is none. */
#include "agent/task/oci.h"

#include "base/loop.h"
#include "base/mem.h"
#include "runtime/container/container.h"

#include <stdio.h>

enum { RETRY_INTERVAL_MS = 5000 };

struct oci_finder {
	uv_loop_t *loop;
	const char *program;
	void (*on_found)(void *arg);
	void *arg;
	struct sw_timer timer;
	struct sw_job version_job;
	char queried_version[64]; /* the result of `version_job`, later copied to `version` */
	char version[64];
	struct sw_error problem; /* why no runtime was found; cleared once one is found */
};

static void query_version_in_thread(struct sw_job *j)
{
	struct oci_finder *oci = container_of(j, struct oci_finder, version_job);
	struct sw_error ignored;

	if (rt_runtime_version(oci->program, oci->queried_version, sizeof oci->queried_version,
			       &ignored) != 0)
		oci->queried_version[0] = 0;
}

static void oci_on_version(struct sw_job *j)
{
	struct oci_finder *oci = container_of(j, struct oci_finder, version_job);

	if (oci->queried_version[0] == 0) {
		sw_timer_set(&oci->timer, RETRY_INTERVAL_MS);
		return;
	}
	snprintf(oci->version, sizeof oci->version, "%s", oci->queried_version);
	oci->problem = (struct sw_error){0};
	oci->on_found(oci->arg);
}

static void oci_on_timer(struct sw_timer *t)
{
	struct oci_finder *oci = container_of(t, struct oci_finder, timer);

	sw_job_start(&oci->version_job, oci->loop, NULL, query_version_in_thread, oci_on_version);
}

struct oci_finder *oci_finder_new(uv_loop_t *loop, const char *program, void (*on_found)(void *arg),
				  void *arg)
{
	struct oci_finder *oci = sw_new(struct oci_finder);

	oci->loop = loop;
	oci->program = program;
	oci->on_found = on_found;
	oci->arg = arg;
	sw_timer_init(&oci->timer, loop, NULL, oci_on_timer);
	if (rt_runtime_version(program, oci->version, sizeof oci->version, &oci->problem) == 0) {
		oci->problem = (struct sw_error){0};
		return oci;
	}
	oci->version[0] = 0;
	sw_timer_set(&oci->timer, RETRY_INTERVAL_MS);
	return oci;
}

const char *oci_runtime_version(const struct oci_finder *oci)
{
	return oci->version;
}

const char *oci_runtime_problem(const struct oci_finder *oci)
{
	return oci->problem.code != 0 ? oci->problem.msg : NULL;
}
