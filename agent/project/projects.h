/** Stores, fetches and mounts the files that stacks bring along (docs/protocols/project-files.md). */
#pragma once

#include "agent/cluster/session.h"
#include "agent/task/project_use.h"
#include "proto/project.pb-c.h"

struct projects_env {
	uv_loop_t *loop;
	const char *state_dir;
	struct session *session;
	struct rpc_tls *const *tls;
};

/** The result lives as long as the program. */
struct projects *projects_new(const struct projects_env *env);
const struct project_ops *projects_get_ops(const struct projects *p);
/** Call this when the cluster's managers may have changed, since they keep the copies. */
void projects_on_roster(struct projects *p);

struct blobs *projects_get_blobs(const struct projects *p);
/** `located` is NULL if no manager has answered. `err` is NULL if all the trees are now stored. */
typedef void fetch_done_fn(void *arg, const Pb__ProjectLocateReply *located,
			   const struct sw_error *err);
/** `task_id` may be 0. Keeps trying for `patience_ms` after the last progress. */
void fetch_trees(struct projects *p, uint64_t task_id, char *const *trees, uint64_t patience_ms,
		 fetch_done_fn *cb, void *arg);

/** The handlers' `arg` is a `struct projects`. */
extern const struct rpc_method project_methods[];
