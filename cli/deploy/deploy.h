/** The path from stack files to the managers, shared by `up`, `stack deploy` and `stack plan`. */
#pragma once

#include "cli/image/build_stack.h"
#include "cli/image/resolve.h"

struct deploy_options {
	struct compose_options load;
	enum build_policy build;
	enum resolve_policy image_policy;
	bool prune;
	bool dry_run;
	bool reruns_finished; /* containers that have exited run again, although they are unchanged */
	bool no_start;
	bool is_for_one_off; /* so a stack that needs no change is not worth a word */
	bool will_wait;      /* the caller waits for the whole stack next */
	/* If set, this may change the project once its images and files are ready. */
	int (*before_apply)(void *arg, struct compose_result *project, struct sw_error *err);
	void *arg;
};

/**
 * Loads the files, env files and profiles that the command line names, and prints the diagnostics.
 * The caller frees `ret`, even after an error.
 */
int deploy_load_files(struct cli *cli, const struct compose_options *base,
		      struct compose_result *ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Loads, builds and deploys a stack, and prints the changes. Does not wait for the tasks. The
 * caller frees `ret`, even after an error.
 */
int deploy_stack(struct cli *cli, const struct deploy_options *options, struct compose_result *ret,
		 uint64_t *ret_stack_id, struct sw_error *err) SW_MUST_CHECK;

/** These print a reply. `source` names the origin of the stack's spec, such as "the file". */
void deploy_print_changes(const struct cli *cli, const Pb__StackApplyReply *r, const char *source);
void deploy_print_plan(const struct cli *cli, const Pb__StackApplyReply *r, const char *source);
