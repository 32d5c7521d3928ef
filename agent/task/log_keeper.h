/**
 * The log keeper holds the services' logs on this node within their limits of age and size, and
 * gives up logs when the disk runs out of space (docs/operate/logs.md). The deleting is done in a
 * job. There is only one `struct log_keeper`, which is never freed.
 */
#pragma once

#include "agent/task/tasks.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "runtime/log/store.h"

/** With this label and STACK_LABEL, a container's log is kept even if its task's record is lost. */
#define LOG_SLOT_LABEL "swarm.slot"

struct log_keeper;

/** Everything that these fields point to must outlive the `struct log_keeper`. */
struct log_keeper_env {
	uv_loop_t *loop;
	const char *state_dir;
	const struct tasks *tasks;
	int64_t max_age_ms; /* 0 keeps nothing of removed containers */
	uint64_t max_service_bytes;
};

struct log_keeper *log_keeper_new(const struct log_keeper_env *env);
/**
 * Call this as a container is being removed. Returns where its log's directory goes, which the
 * caller frees, or NULL if the log is not kept.
 */
char *log_keeper_accept(struct log_keeper *k, const struct rt_container *c);
/** Starts to delete all kept logs, which the next cluster must not see. */
void log_keeper_forget_cluster(struct log_keeper *k);
/** How many files of the default size a container's log may have: half of its service's room. */
int log_keeper_files_per_container(uint64_t max_service_bytes);

/** The result points into `a`. */
static inline struct log_owner log_owner_of(const Pb__TaskAssignment *a)
{
	return (struct log_owner){
		.service = a->service_name,
		.stack = msg_kv_get(a->service_labels, a->n_service_labels, STACK_LABEL) ?: "",
		.slot = a->task->slot,
		.task_id = a->task->id,
	};
}
