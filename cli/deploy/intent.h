/** What a deploy is asked to do. A command, `adopt` or the dashboard fills this in, and nothing changes it. */
#pragma once

#include "cli/deploy/docker_data.h"
#include "cli/image/build_stack.h"
#include "cli/image/pull_policy.h"
#include "cli/project/project.h"

/** By which rules the files are read (proto/deploy/rules.h). */
enum rules_choice {
	RULES_CHOSEN_COMPOSE,
	RULES_CHOSEN_STACK,
	/* With these two, a deployed stack keeps the rules that it has. They differ for a new one. */
	RULES_KEPT_OR_STACK,
	RULES_KEPT_OR_COMPOSE,
};

/** Borrows all that it points to. */
struct deploy_intent {
	/* Names the files, the stack and the selected services. The rules are filled in from `rules`. */
	struct compose_options files;
	enum rules_choice rules;
	bool has_no_directory; /* the files were uploaded, so nothing is sent or recorded from theirs */
	char *const *scales; /* SERVICE=NUMBER, or NULL */

	/* Rules without builds_images build only with BUILD_ALL. */
	struct build_terms build;
	struct pull_terms pull;
	bool builds_in_dry_run;
	bool sends_logins; /* the nodes get the user's logins for the images' registries */
	struct docker_terms docker;

	Pb__Recreate recreate;
	/*
	 * The command is no deploy of the files: it adds what the named services lack, with the deployed images
	 * and files, and changes nothing that is deployed. `recreate` must be RECREATE_NONE.
	 */
	bool keeps_release;
	bool prunes;          /* removes what the files no longer declare */
	bool ignores_orphans; /* otherwise there is a warning about such services */
	bool renews_anonymous_volumes;
	bool carries_data; /* where a mount gets another source, copies the files of the old one */
	bool prunes_files; /* this and the next are as in project_terms */
	char *const *resets;
	char *const *carries; /* OLD or OLD=NEW, as the user has named them, or NULL */
	bool reruns_finished; /* containers that have exited run again, although they are unchanged */
	bool no_start;
	bool skips_backup;  /* despite "before: deploy" */
	bool refuses_risks; /* without a question */

	uint64_t timeout_ms; /* for the wait until the services could start; 0 for the default */
	bool is_dry_run;
	bool will_wait; /* so the routes that answer before the deploy are needed */
};
