/** What the parts of agent/project that run on the event loop share. */
#pragma once

#include "agent/project/places.h"
#include "agent/project/projects.h"
#include "base/list.h"
#include "base/loop.h"

enum { MISSING_IDS_MAX_BYTES = 4 << 20, MANAGER_TIMEOUT_MS = 10000 };

struct projects {
	struct projects_env env;
	struct project_ops ops;
	struct blobs *blobs;
	struct places *places;
	struct sw_list queued_work;
	unsigned n_threads;
	unsigned n_node_calls, n_operator_calls; /* being served */
	struct sw_list fetches, uses;
	struct sw_timer watch_timer;
	bool is_watching; /* a look at the unchanged places is due or in progress */
	int inotify_fd;   /* reports writes to the top level of those places; -1 if there is none */
	uv_poll_t inotify_poll;
	bool is_looking;     /* such a look is in progress */
	bool has_seen_write; /* since the last look began */
	struct sw_timer upkeep_timer;
	uint64_t collected_ms; /* when unused trees were last looked for */
};

/* projects.c */
/** Calls `run` on one of a few threads, and then `done` on the loop. */
void projects_queue_work(struct projects *p, void (*run)(void *arg), void (*done)(void *arg),
			 void *arg);

/* uses.c */
void uses_init(struct projects *p);
/** The trees of this node's tasks. The caller frees the result. */
char **uses_list_trees(const struct projects *p);

/* upkeep.c */
void upkeep_init(struct projects *p);
