/** Sends the files that a stack mounts from its project, and points its mounts at them. */
#pragma once

#include "cli/client/cli.h"
#include "cli/client/watch.h"
#include "cli/compose/compose.h"
#include "proto/project.pb-c.h"

/** What one deploy knows of its project. */
struct sending;

/**
 * Rewrites the mounts in stack->spec. Unless `dry_run` is set, the files are stored in the cluster
 * when this returns. Nothing that containers use has been touched yet. Free *ret with project_free,
 * even after an error.
 */
int project_send(struct cli *cli, const struct compose_result *stack, bool dry_run,
		 struct sending **ret, struct sw_error *err) SW_MUST_CHECK;
/** Warns about each of the stack's services that runs with other files than the project has now. */
void project_warn_about_unsent_files(struct cli *cli, const struct compose_result *stack);
/** Whether the context can only plan, so that no file's content was compared. */
bool project_is_read_only(const struct sending *s);
/** Belongs in the StackApplyRequest. May be NULL. */
Pb__Project *project_get_record(const struct sending *s);
/**
 * Call this just before the StackApplyRequest. It names the files that will stay on the nodes, and
 * does there what --prune-files and --reset ask for.
 */
int project_prepare_nodes(struct sending *s, struct sw_error *err) SW_MUST_CHECK;
void project_free(struct sending *s);

/** The name under which a Project records the source at `path`. The caller frees it. */
char *project_source_name(const char *project_dir, const char *path);
/** Fails if the stack is named after its directory, and the name belongs to another project. */
int project_check_claim(struct cli *cli, const struct compose_result *stack,
			struct sw_error *err) SW_MUST_CHECK;
/** Names the files that a rollback leaves on the nodes. */
int project_describe_rollback(struct cli *cli, const Pb__StackApplyReply *reply, bool dry_run,
			      struct sw_error *err) SW_MUST_CHECK;
/** Warns about the current tasks that did not get the files as they were sent. */
void project_print_notices(const struct watch *state);
/** Starts the first reads of project_send (see client_call_ahead). */
void project_read_ahead(struct client *c, const struct compose_result *stack);
/** Returns NULL if the node does not answer, or lacks the path. The caller frees the result. */
Pb__PathFacts *project_examine_path(struct cli *cli, uint64_t node_id, const char *path,
				    struct sw_error *err);
/** Prints the held remarks (cli/client/remarks.h) that are new to the project, and adds all to its record. */
void project_print_new_remarks(const struct sending *s);
