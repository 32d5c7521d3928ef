/**
 * The decisions of `init --from-target`: which projects to bring back, and what is missing afterward
 * (docs/protocols/lost-cluster.md). This module does no I/O.
 */
#pragma once

#include "cli/client/client.h"
#include "proto/backup/restore_table.h"

/** What the restored cluster has, and the last snapshot of each volume and origin in the target. */
struct return_facts {
	const Pb__Cluster *cluster;
	struct object_list nodes, stacks, services, copies, groups;
	const Pb__StackBackupsReply *backups;
	int64_t state_ms; /* when the cluster's state was saved */
	bool (*host_has_path)(const char *path);
};

/** Returns the names of the deployed projects, and of those that the lost cluster has backed up. */
char **return_list_projects(const struct return_facts *f);

/** What is left to do for one project. The pointers lead into the facts. */
struct project_return {
	const Pb__Stack *stack;   /* NULL if the state does not have it */
	const char *origin;       /* the nearest ancestor that has backed it up, or NULL */
	bool has_foreign_backups; /* another cluster has some under the same name */
	const char
		*release; /* that of its last backup, if the state is too old to know it; or NULL */
	bool needs_data;
};
struct project_return return_plan_project(const struct return_facts *f, const char *project);

/** Whether the lost cluster no longer had the project, nor any data that a deploy of it would find. */
bool return_project_was_removed(const struct return_facts *f, const struct project_return *plan,
				const struct restore_table *table);
/**
 * Takes out the rows whose data another project has on the new cluster already. That project may have
 * started during an earlier run of the command.
 */
void return_spare_live_data(const struct return_facts *f, const char *project,
			    struct restore_table *table);

/** Things that were not restored. Each has a sentence, and one about its next step. */
struct return_gaps {
	char **what, **next_steps;
};
void return_gaps_fini(struct return_gaps *gaps);
void return_gaps_add(struct return_gaps *gaps, char *owned_what, char *owned_next_step);
/**
 * Adds the backups that the table passes over. For a project that is not deployed, also adds the data
 * that has none; return_find_missing_data does that for the others.
 */
void return_add_gaps_of_table(struct return_gaps *gaps, const char *project,
			      const struct restore_table *table, bool is_deployed);
/** Returns the next step for a project that fails on the table's data. The caller frees it. */
char *return_advise_on_failed_start(const char *project, const struct restore_table *table);
/**
 * Adds the data that the stack's services lack, and returns whether there is any. If `stack` is NULL,
 * this is about the services that are in no stack.
 */
bool return_find_missing_data(const struct return_facts *f, const Pb__Stack *stack,
			      struct return_gaps *gaps);
/** Adds a gap for a service that has a constraint which no node meets. */
void return_add_unmet_constraint(struct return_gaps *gaps, const char *service,
				 const char *constraint, const char *node);
