#include "cli/cmd/compose_options.h"

#include "cli/cmd/logs.h"
#include "cli/command.h"

/* Options that find and name a Compose project. */
#define PROJECT_OPTIONS                                                                   \
	{"file", 'f', "FILE", "Compose file, or - for standard input (can be repeated)"}, \
		{"project-name", 'p', "NAME",                                             \
		 "Name of the stack (default: the file's name key, or its directory)"},   \
		{"project-directory", 0, "DIR",                                           \
		 "Base for relative paths (default: the first file's directory)"},        \
	{                                                                                 \
		"env-file", 0, "FILE",                                                    \
			"Read variables from this file instead of .env (can be repeated)" \
	}
#define PROFILE                                                            \
	{                                                                  \
		"profile", 0, "NAME", "Enable a profile (can be repeated)" \
	}
/* Compose calls this --timeout, and so may the user (cli/parse.c). */
#define STOP_TIMEOUT                                                                 \
	{                                                                            \
		"stop-timeout", 't', "SECONDS",                                      \
			"Time that a container gets to stop; also --timeout SECONDS" \
	}
#define WAIT_FOR_SERVICES                                                 \
	{                                                                 \
		"wait", 0, NULL, "Wait until the services run and answer" \
	}
#define WAIT_TIMEOUT                                                                          \
	{                                                                                     \
		"wait-timeout", 0, "SECONDS", "Stop waiting for the services after this time" \
	}
#define INDEX                                            \
	{                                                \
		"index", 0, "N", "Number of the replica" \
	}
#define INCLUDE_DEPS                                                          \
	{                                                                     \
		"include-deps", 0, NULL, "Include the services' dependencies" \
	}
#define NO_LOG_PREFIX                                                                        \
	{                                                                                    \
		"no-log-prefix", 0, NULL, "Do not begin log lines with the container's name" \
	}
#define NO_COLOR                                                                       \
	{                                                                              \
		"no-color", 0, NULL, "Accepted for compatibility; logs have no colors" \
	}
#define QUIET_STEPS                                                                    \
	{"quiet-pull", 0, NULL, "Accepted for compatibility; pulls show no progress"}, \
	{                                                                              \
		"quiet-build", 0, NULL, "Suppress the log of builds"                   \
	}
#define SESSION_OPTIONS                                                                        \
	{"detach", 'd', NULL, "Run the command in the background"},                            \
		{"env", 'e', "NAME[=VALUE]", "Set an environment variable (can be repeated)"}, \
		{"interactive", 'i', NULL, "Pass standard input on (default true)"},           \
		{"no-tty", 'T', NULL, "Allocate no pseudo-TTY, even on a terminal"},           \
		{"tty", 't', NULL,                                                             \
		 "Accepted for compatibility; on a terminal, a pseudo-TTY is the default"},    \
		{"user", 'u', "USER[:GROUP]", "Username or UID, optionally with a group"},     \
	{                                                                                      \
		"workdir", 'w', "DIR", "Working directory inside the container"                \
	}

static const struct cli_option project_options[] = {
	{"no-ansi", 0, NULL, "Same as --ansi never"},
	{"verbose", 0, NULL, "For \"up\": show every step, service and warning"},
	{"log-level", 0, "LEVEL", "Accepted for compatibility; there is no further output"},
	PROJECT_OPTIONS,
	PROFILE,
	{"dry-run", 0, NULL, "For \"up\", \"create\" and \"scale\": only show what would change"},
	{"ansi", 0, "WHEN",
	 "Use color on a terminal: auto (default), never, or always (despite NO_COLOR)"},
	{"progress", 0, "TYPE", "For builds: plain, quiet, or else as suits the terminal"},
	{"parallel", 0, "N", "Build at most N images at once (default 8)"},
	{"compatibility", 0, NULL,
	 "Only for docker-compose: give containers names such as shop_web_1"},
	{"all-resources", 0, NULL, "Include the networks and volumes that no service uses"},
	{0},
};

const struct command compose_command = {
	.name = "compose", .usage = "[OPTIONS] COMMAND", .options = project_options};

const struct cli_option up_options[] = {
	{"menu", 0, NULL, "Accepted for compatibility; there is no menu"},
	{"always-recreate-deps", 0, NULL,
	 "With --force-recreate, replace the dependencies' tasks too"},
	PROJECT_OPTIONS,
	PROFILE,
	{"detach", 'd', NULL, "Exit once the services are up, instead of following their logs"},
	{"wait", 0, NULL, "Same as --detach"},
	{"build", 0, NULL, "Build images even if a registry has them"},
	{"no-build", 0, NULL, "Do not build images, even if they are missing"},
	{"pull", 0, "WHEN", "Look for newer images: always (default), missing or never"},
	{"remove-orphans", 0, NULL, "Remove services that the project no longer defines"},
	WRITABLE_SOURCE_OPTIONS,
	BESIDE_DOCKER,
	{"no-deps", 0, NULL, "Leave the dependencies of the named services as they are"},
	{"force-recreate", 0, NULL, "Replace the tasks even if nothing has changed"},
	{"no-recreate", 0, NULL, "Leave deployed services as they are, even if they have changed"},
	{"no-start", 0, NULL, "Only create the containers"},
	{"renew-anon-volumes", 'V', NULL, "Give the tasks new, empty anonymous volumes"},
	{"scale", 0, "SERVICE=N", "Override a service's number of replicas (can be repeated)"},
	{"dry-run", 0, NULL, "Only show what would change"},
	PLAN_FORMAT,
	SHOW_ENV,
	{"with-registry-auth", 0, NULL, "Send your registry credentials to the nodes"},
	{"attach", 0, "SERVICE",
	 "Show only this service's output, and stay until it exits (can be repeated)"},
	{"attach-dependencies", 0, NULL,
	 "Stay until the services exit, and also show their dependencies' output"},
	{"no-attach", 0, "SERVICE", "Do not show this service's output (can be repeated)"},
	{"verbose", 0, NULL, "Show every build step and service, and repeat earlier warnings"},
	{"abort-on-container-exit", 0, NULL,
	 "Follow the logs until a container exits, and then stop all"},
	{"abort-on-container-failure", 0, NULL,
	 "Follow the logs until a container fails, and then stop all"},
	{"exit-code-from", 0, "SERVICE",
	 "As --abort-on-container-exit, and exit with this service's status"},
	NO_LOG_PREFIX,
	{"timestamps", 0, NULL, "Show timestamps in the logs"},
	STOP_TIMEOUT,
	WAIT_TIMEOUT,
	TIMEOUT,
	QUIET_NO_PROGRESS,
	{"no-color", 0, NULL, "Use no color on a terminal"},
	QUIET_STEPS,
	REFUSE_RISKS,
	NO_BACKUP,
	{"rehearse", 0, NULL, "Try the deploy on a copy of the last backup, and remove that again"},
	{"preview", 0, "NAME", "Create or update a copy of the project that ends by itself"},
	{"at", 0, "TIME", "For a copy: use the last backup up to this time, or this long ago"},
	{"snapshot", 0, "ID", "For a copy: use this backup"},
	{"from", 0, "TARGET", "For a copy: the backup target (default: the project's)"},
	{0},
};

const struct cli_option down_options[] = {
	PROJECT_OPTIONS,
	{"preview", 0, "NAME", "Remove only this preview, with all its data"},
	{"volumes", 'v', NULL,
	 "Also delete the project's named and anonymous volumes, and its logs"},
	PURGE,
	{"profile", 0, "NAME",
	 "Enable a profile; -v then keeps the data of the others (can be repeated)"},
	{"remove-orphans", 0, NULL,
	 "With \"compose down\", also remove services that the files lack"},
	{"rmi", 0, "WHICH", "Remove images too: local (those named after their service) or all"},
	STOP_TIMEOUT,
	TIMEOUT,
	{0},
};

const struct cli_option compose_attach_options[] = {
	{"detach-keys", 0, "KEYS", "The keys that detach from a terminal (default ctrl-p,ctrl-q)"},
	INDEX,
	{"no-stdin", 0, NULL, "Do not pass standard input on"},
	{"sig-proxy", 0, NULL, "Only false is accepted: a signal ends the attachment"},
	{0},
};

const struct cli_option compose_build_options[] = {
	{"compress", 0, NULL, "Accepted for compatibility; only missing files are sent"},
	{"no-rm", 0, NULL, "Accepted for compatibility; steps are cached anyway"},
	{"build-arg", 0, "NAME[=VALUE]", "Set a build-time variable (can be repeated)"},
	{"memory", 'm', "BYTES", "Memory limit for each step"},
	{"no-cache", 0, NULL, "Do not use the cache"},
	{"pull", 0, NULL, "Always attempt to pull newer base images"},
	{"push", 0, NULL, "Push the images after the build"},
	{"ssh", 0, "ID[=PATH]",
	 "Offer an ssh agent or keys to RUN --mount=type=ssh (can be repeated)"},
	{"with-dependencies", 0, NULL, "Also build the services' dependencies"},
	QUIET_NO_PROGRESS,
	{"parallel", 0, NULL, "Accepted for compatibility; images are built side by side anyway"},
	{"force-rm", 0, NULL, "Accepted for compatibility; no container is left behind"},
	{"progress", 0, "TYPE", "Accepted for compatibility; it follows the terminal"},
	{0},
};

const struct cli_option compose_config_options[] = {
	{"format", 0, "FORMAT", "Format output as yaml (default) or json"},
	{"environment", 0, NULL, "List the variables that are set, with their values"},
	{"hash", 0, "SERVICES", "List a hash of these services' settings; * means all"},
	{"images", 0, NULL, "List the images"},
	{"lock-image-digests", 0, NULL, "Print an override file that pins the images to digests"},
	{"models", 0, NULL, "List the models; a file that has any needs --no-consistency"},
	{"networks", 0, NULL, "List the networks"},
	{"no-consistency", 0, NULL, "Do not check whether the project could be deployed"},
	{"no-env-resolution", 0, NULL, "Do not read the services' env files"},
	{"no-interpolate", 0, NULL, "Do not interpolate variables"},
	{"no-normalize", 0, NULL, "Do not add what is implied, such as the default network"},
	{"no-path-resolution", 0, NULL, "Do not make paths absolute"},
	{"output", 'o', "FILE", "Write to a file instead of standard output"},
	{"profiles", 0, NULL, "List the profiles"},
	{"quiet", 'q', NULL, "Only check the files"},
	{"resolve-image-digests", 0, NULL, "Pin the images to digests"},
	{"services", 0, NULL, "List the services"},
	{"variables", 0, NULL, "List the variables that the files use, with their defaults"},
	{"volumes", 0, NULL, "List the volumes"},
	{0},
};

const struct cli_option compose_cp_options[] = {
	{"all", 0, NULL, "Also consider the containers of \"run\""},
	{"archive", 'a', NULL, "Preserve owner and group (requires root)"},
	{"follow-link", 'L', NULL, "Follow a symbolic link in the source path"},
	INDEX,
	{0},
};

const struct cli_option compose_create_options[] = {
	{"build", 0, NULL, "Build images even if a registry has them"},
	{"no-build", 0, NULL, "Do not build images, even if they are missing"},
	{"pull", 0, "WHEN", "Look for newer images, as \"up\" does"},
	{"remove-orphans", 0, NULL, "Remove services that the project no longer defines"},
	{"force-recreate", 0, NULL, "Replace the tasks even if nothing has changed"},
	{"no-recreate", 0, NULL, "Leave deployed services as they are, even if they have changed"},
	{"scale", 0, "SERVICE=N", "Override a service's number of replicas (can be repeated)"},
	{"dry-run", 0, NULL, "Only show what would change"},
	{"quiet-pull", 0, NULL, "Accepted for compatibility; pulls show no progress"},
	REFUSE_RISKS,
	NO_BACKUP,
	{0},
};

const struct cli_option compose_events_options[] = {
	{"json", 0, NULL, "Print each event as JSON"},
	{"until", 0, "TIME", "End at this time"},
	{0},
};

const struct cli_option compose_exec_options[] = {
	SESSION_OPTIONS,
	INDEX,
	{0},
};

const struct cli_option compose_images_options[] = {
	FORMAT,
	QUIET_IDS_ONLY,
	{0},
};

const struct cli_option compose_kill_options[] = {
	{"signal", 's', "SIGNAL", "The signal to send (default SIGKILL)"},
	{"remove-orphans", 0, NULL, "Also kill services that the project no longer defines"},
	{0},
};

const struct cli_option compose_logs_options[] = {
	{"follow", 'f', NULL, "Follow log output"},
	INDEX,
	NO_COLOR,
	NO_LOG_PREFIX,
	LOG_FILTER_OPTIONS,
	{"timestamps", 't', NULL, "Show timestamps"},
	{0},
};

const struct cli_option compose_ls_options[] = {
	{"all", 'a', NULL, "Also list stopped projects"},
	{"filter", 0, "KEY=VALUE", "Filter output, such as name=shop"},
	FORMAT,
	{"quiet", 'q', NULL, "Only display names"},
	{0},
};

const struct cli_option compose_port_options[] = {
	INDEX,
	{"protocol", 0, "NAME", "tcp (default), udp or sctp"},
	{0},
};

const struct cli_option compose_ps_options[] = {
	{"all", 'a', NULL, "Also list stopped containers, and those of \"run\""},
	{"filter", 0, "status=STATE", "Same as --status"},
	FORMAT,
	NO_TRUNC,
	{"orphans", 0, NULL, "List services that the project no longer defines (default true)"},
	QUIET_IDS_ONLY,
	{"services", 0, NULL, "List the services instead"},
	{"status", 0, "STATE",
	 "Only created, running, restarting or exited ones (can be repeated)"},
	{0},
};

const struct cli_option compose_pull_options[] = {
	{"parallel", 0, NULL, "Accepted for compatibility; images are pulled one by one"},
	{"no-parallel", 0, NULL, "Accepted for compatibility; images are pulled one by one"},
	{"ignore-buildable", 0, NULL, "Leave out images that can be built"},
	{"ignore-pull-failures", 0, NULL, "Continue after a failure"},
	INCLUDE_DEPS,
	{"policy", 0, "WHEN", "always (default), or only images that are missing"},
	QUIET_NO_PROGRESS,
	{0},
};

const struct cli_option compose_push_options[] = {
	{"ignore-push-failures", 0, NULL, "Continue after a failure"},
	INCLUDE_DEPS,
	QUIET_NO_PROGRESS,
	{0},
};

const struct cli_option compose_restart_options[] = {
	{"no-deps", 0, NULL,
	 "Do not restart the services that ask to be restarted along with these"},
	STOP_TIMEOUT,
	WAIT_FOR_SERVICES,
	WAIT_TIMEOUT,
	{0},
};

const struct cli_option compose_rm_options[] = {
	{"force", 'f', NULL, "Do not ask first"},
	{"stop", 's', NULL, "Also remove containers that are running"},
	{"volumes", 'v', NULL, "Also delete their anonymous volumes"},
	PURGE,
	{0},
};

const struct cli_option compose_run_options[] = {
	SESSION_OPTIONS,
	BESIDE_DOCKER,
	{"build", 0, NULL, "Build the images even if a registry has them"},
	{"cap-add", 0, "CAPABILITY", "Add a Linux capability (can be repeated)"},
	{"cap-drop", 0, "CAPABILITY", "Drop a Linux capability (can be repeated)"},
	{"entrypoint", 0, "COMMAND", "Override the service's entrypoint"},
	{"env-from-file", 0, "FILE", "Read environment variables from a file (can be repeated)"},
	{"label", 'l', "KEY=VALUE", "Set a label (can be repeated)"},
	{"name", 0, "NAME", "Name of the container"},
	{"no-deps", 0, NULL, "Do not start the service's dependencies"},
	{"publish", 'p', "PORT", "Publish a port (can be repeated)"},
	{"pull", 0, "WHEN", "Look for newer images: missing (default), always or never"},
	QUIET_NO_PROGRESS,
	QUIET_STEPS,
	{"remove-orphans", 0, NULL, "Remove services that the project no longer defines"},
	{"rm", 0, NULL, "Remove the container when it exits, and not an hour later"},
	{"service-ports", 'P', NULL, "Publish the service's ports"},
	{"use-aliases", 0, NULL, "Answer to the service's names"},
	{"volume", 'v', "SOURCE:TARGET", "Mount a volume, or a path of the node (can be repeated)"},
	REFUSE_RISKS,
	NO_BACKUP,
	{0},
};

const struct cli_option compose_scale_options[] = {
	{"no-deps", 0, NULL, "Do not deploy the services' dependencies"},
	{"dry-run", 0, NULL, "Only show what would change"},
	REFUSE_RISKS,
	NO_BACKUP,
	{0},
};

const struct cli_option compose_start_options[] = {
	WAIT_FOR_SERVICES,
	WAIT_TIMEOUT,
	{0},
};

const struct cli_option compose_stats_options[] = {
	FORMAT,
	{"no-stream", 0, NULL, "Print the table once (the default when output is not a terminal)"},
	NO_TRUNC,
	{0},
};

const struct cli_option compose_stop_options[] = {
	STOP_TIMEOUT,
	{0},
};

const struct cli_option compose_version_options[] = {
	{"format", 'f', "FORMAT", "pretty (default) or json"},
	{"short", 0, NULL, "Only print the number"},
	{0},
};

const struct cli_option compose_wait_options[] = {
	{"down-project", 0, NULL, "Remove the project when the first container exits"},
	{0},
};
