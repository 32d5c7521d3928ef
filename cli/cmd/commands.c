/* Defines the table of commands, which drives parsing, help and completion. */
#include "cli/cmd/cmd.h"
#include "cli/cmd/compose_options.h"
#include "cli/cmd/logs.h"
#include "cli/cmd/secret_edits.h"
#include "cli/service/service_flags.h"

#define NO_LIMIT SIZE_MAX

/* Options that several commands share. Columns: name, letter, placeholder, help. */
#define FILTER_SUCH_AS(example)                                                                    \
	{                                                                                          \
		"filter", 'f', "KEY=VALUE", "Filter output, such as " example " (can be repeated)" \
	}
#define FILTER FILTER_SUCH_AS("name=web")
/* In `inspect` and similar commands, -f is short for --format rather than --filter. */
#define INSPECT_FORMAT                                                                 \
	{                                                                              \
		"format", 'f', "FORMAT", "Format output as json or with a Go template" \
	}
#define PRETTY                                                                        \
	{                                                                             \
		"pretty", 0, NULL, "Print the information in a human friendly format" \
	}
#define IGNORED_FORCE                                                                \
	{                                                                            \
		"force", 'f', NULL, "Accepted for compatibility; there is no prompt" \
	}
#define NO_RESOLVE                                               \
	{                                                        \
		"no-resolve", 0, NULL, "Do not map IDs to names" \
	}
#define DETACH                                                                            \
	{                                                                                 \
		"detach", 'd', NULL, "Exit immediately instead of waiting for the result" \
	}
#define WAIT                                                         \
	{                                                            \
		"wait", 0, NULL, "Wait for the result (the default)" \
	}
#define LABEL                                                              \
	{                                                                  \
		"label", 'l', "KEY=VALUE", "Set a label (can be repeated)" \
	}

#define LEAVE_OTHER_DATA                                                                          \
	{                                                                                         \
		"leave-other-data", 0, NULL,                                                      \
			"Move volumes even if their tasks leave host paths or anonymous volumes " \
			"behind"                                                                  \
	}
#define TASKS_TIMEOUT                                                                       \
	{                                                                                   \
		"timeout", 0, "DURATION",                                                   \
			"Stop waiting for the tasks to start after this time (default 10m)" \
	}
#define BACKUP_TARGET(name)                                                                     \
	{                                                                                       \
		name, 0, "TARGET", "The backup target (default: the volume's, or the only one)" \
	}

#define OPTIONS(...) ((const struct cli_option[]){__VA_ARGS__, {0}})

/* The commands for secrets and for configs share these options. */
#define SECRET_UPDATE_OPTIONS                                                             \
	OPTIONS({"label-add", 0, "KEY=VALUE", "Add or update a label (can be repeated)"}, \
		{"label-rm", 0, "KEY", "Remove a label (can be repeated)"}, DETACH, WAIT, TIMEOUT)
#define SECRET_CREATE_OPTIONS \
	OPTIONS(LABEL, {"template-driver", 0, "NAME", "Template driver (only golang is supported)"})

#define LS_OPTIONS OPTIONS(FILTER, FORMAT, QUIET_IDS_ONLY, NO_TRUNC)
#define PS_OPTIONS OPTIONS(FILTER, FORMAT, QUIET_IDS_ONLY, NO_TRUNC, NO_RESOLVE)

#define SKIP_CHECK                                                                        \
	{                                                                                 \
		"skip-check", 0, "NAME", "Name of a host check to skip (can be repeated)" \
	}

static const struct cli_option join_options[] = {
	{"token", 0, "TOKEN", "Token for joining the cluster"},
	{"advertise-addr", 0, "ADDRESS",
	 "Address or interface that other nodes use to reach this one"},
	{"listen-addr", 0, "ADDRESS", "Listen address of the manager (default: all, port 2377)"},
	SKIP_CHECK,
	{0},
};

#define CLUSTER_SETTINGS                                                                          \
	{"task-history-limit", 0, "N", "Tasks to keep per replica (default 5, -1 for all)"},      \
		{"dispatcher-heartbeat", 0, "DURATION",                                           \
		 "Interval between node heartbeats (default 1s)"},                                \
		{"autolock", 0, NULL, "Require an unlock key to start a manager after a reboot"}, \
		{"image-check", 0, "WHEN",                                                        \
		 "Look for newer images of deployed tags: daily (default), off or now"},          \
		{"cert-expiry", 0, "DURATION",                                                    \
		 "Validity period of node certificates (default 2160h)"},                         \
	{                                                                                         \
		"placement-strategy", 0, "NAME", "Task placement: spread (default) or binpack"    \
	}

#define PASSPHRASE_FILE                                                                           \
	{                                                                                         \
		"passphrase-file", 0, "FILE", "Read the passphrase from a file instead of asking" \
	}

#define SSH_COMMAND                                                                           \
	{                                                                                     \
		"ssh", 0, "COMMAND", "Command to use instead of ssh, such as \"ssh -p 2222\"" \
	}
#define RELEASE                                                                              \
	{                                                                                    \
		"release", 0, "DIR|URL",                                                     \
			"Release to install (default: the last one used, or swarmctl's own)" \
	}
#define HOST_SETUP                                                                                 \
	RELEASE,                                                                                   \
		{"method", 0, "METHOD", "How to install: apt, dnf or archive (default: by host)"}, \
		{"docker-stand-in", 0, NULL,                                                       \
		 "Let \"docker -H ssh://\" reach a host without Docker"},                          \
		SSH_COMMAND

static const struct cli_option cluster_upgrade_options[] = {
	RELEASE,
	{"host", 0, "NODE=USER@HOST", "Where to log in to a node (can be repeated)"},
	SSH_COMMAND,
	{"timeout", 0, "DURATION", "Time for each node to become healthy (default 5m)"},
	{"force", 'f', NULL, "Also install on nodes that already have this version"},
	{"dry-run", 0, NULL, "Only check the logins and the packages, and show the order"},
	{"confirm", 0, NULL, "Ask first, and end at once if every node has this version"},
	{0},
};

static const struct cli_option init_options[] = {
	{"advertise-addr", 0, "ADDRESS",
	 "Address or interface that other nodes use to reach this one"},
	{"listen-addr", 0, "ADDRESS", "Listen address of the manager (default: all, port 2377)"},
	{"default-addr-pool", 0, "SUBNET",
	 "Address pool for network subnets (default 10.0.0.0/8 if free; can be repeated)"},
	{"subnet-size", 0, "LENGTH", "Prefix length of each network's subnet (default 20)"},
	{"default-addr-pool-mask-length", 0, "LENGTH", "Alias for --subnet-size"},
	{"data-path-port", 0, "PORT", "UDP port for overlay network traffic (default 4789)"},
	{"availability", 0, "STATE", "Availability of the node: active, pause or drain"},
	{"from-backup", 0, "FILE",
	 "Restore a cluster from a backup (see \"swarmctl cluster backup\")"},
	PASSPHRASE_FILE,
	{"force", 'f', NULL, "Restore even if a manager of the old cluster responds"},
	{"from-target", 0, "REPOSITORY",
	 "Restore a cluster and all its projects from a backup target that has a saved cluster"},
	{"password-file", 0, "FILE", "File with the password of that repository"},
	{"credentials", 0, "FILE", "File with NAME=value lines for an S3 repository"},
	{"ssh-key", 0, "FILE", "Private key for an SFTP repository"},
	{"known-hosts", 0, "FILE", "File with the host key of an SFTP repository's server"},
	{"origin", 0, "NAME", "Which cluster to restore, if several share the repository"},
	{"state-at", 0, "TIME", "With --from-target, use the last state saved up to this time"},
	{"no-start", 0, NULL, "With --from-target, leave the services stopped"},
	{"timeout", 0, "DURATION",
	 "With --from-target, how long to wait for each project's services"},
	SKIP_CHECK,
	CLUSTER_SETTINGS,
	{"name", 0, "NAME", "Name of the context for HOST (default: the host's name)"},
	HOST_SETUP,
	{0},
};

static const struct cli_option host_check_options[] = {
	{"advertise-addr", 0, "ADDRESS",
	 "Address or interface that other nodes use to reach this one"},
	{"listen-addr", 0, "ADDRESS", "Listen address of the manager (default: all, port 2377)"},
	{"default-addr-pool", 0, "SUBNET",
	 "Address pool for network subnets (default 10.0.0.0/8 if free; can be repeated)"},
	{"data-path-port", 0, "PORT", "UDP port for overlay network traffic (default 4789)"},
	FORMAT,
	{0},
};

static const struct cli_option cluster_update_options[] = {
	CLUSTER_SETTINGS,
	{"addr-pool-add", 0, "SUBNET", "Add an address pool for new networks (can be repeated)"},
	{"addr-pool-rm", 0, "SUBNET",
	 "Remove an address pool; existing networks keep their subnets (can be repeated)"},
	{"data-format-upgrade", 0, "WHEN",
	 "When to switch to a new release's data format: auto (a day after the last node is "
	 "upgraded), now, or hold (postpone it)"},
	{"encrypt-ingress", 0, NULL, "Encrypt routes' and published ports' traffic between nodes"},
	{"entry-address", 0, "ADDRESS",
	 "The floating addresses at which visitors arrive (can be repeated; '' for none)"},
	{"entry-hook", 0, "SERVICE", "The service that leads visitors to a node that works"},
	{"entry-pause", 0, "on|off", "Pause or resume the entry hook; a restore pauses it"},
	{"http-authority", 0, "NAME",
	 "Who certifies public names: letsencrypt (default), staging, internal, or an ACME URL"},
	{"http-dns-hook", 0, "SERVICE", "The service that publishes DNS challenges, for wildcards"},
	{"http-eab-secret", 0, "SECRET",
	 "The secret with the authority's external account binding, as KEYID:HMAC-KEY"},
	{"http-email", 0, "ADDRESS", "A contact address for the certificate authority"},
	{"http-labels", 0, "on|off", "Serve the routers in Traefik's labels (default off)"},
	{"http-log", 0, "on|queries|off", "Keep an access log, with or without query strings"},
	{"http-proxy-protocol", 0, "on|off", "Expect the PROXY protocol from the trusted proxies"},
	{"http-trusted-proxies", 0, "RANGES", "Believe what these proxies say about the client"},
	{"http-ports", 0, "HTTP,HTTPS", "The ports on which routes answer (default 80,443)"},
	DETACH,
	{"wait", 0, NULL, "Wait until changed routes answer (the default)"},
	TIMEOUT,
	{"webhook-add", 0, "URL", "Post the cluster's events to this URL"},
	{"webhook-only", 0, "EVENTS",
	 "With --webhook-add, post only these events, such as alert or node.down,task.fail"},
	{"webhook-template", 0, "TEMPLATE",
	 "With --webhook-add, make the body with this Go template"},
	{"webhook-ping", 0, "URL", "Call this URL every minute while the cluster can be changed"},
	{"webhook-rm", 0, "URL", "Stop posting events to this URL"},
	{"webhook-test", 0, NULL, "Post a test message to every webhook, and show the results"},
	{0},
};

static const struct cli_option node_add_options[] = {
	{"role", 0, "ROLE", "Role of the new nodes: worker (default) or manager"},
	{"advertise-addr", 0, "ADDRESS",
	 "Address or interface that other nodes use to reach the new node"},
	SKIP_CHECK,
	{"apt-source", 0, "FILE",
	 "The apt source file to use (default: this machine's swarm.sources)"},
	HOST_SETUP,
	{0},
};

static const struct cli_option node_update_options[] = {
	{"availability", 0, "STATE", "Availability of the node: active, pause or drain"},
	{"drain-deadline", 0, "DURATION",
	 "When draining, stop any tasks that remain after this time (default 10m)"},
	{"force", 0, NULL,
	 "When draining, stop all tasks at once, ignoring each service's update order"},
	{"wait", 0, NULL,
	 "Wait until the node's tasks run elsewhere (the default with --with-data)"},
	{"with-data", 0, NULL, "When draining, first move the node's volumes to other nodes"},
	LEAVE_OTHER_DATA,
	{"timeout", 0, "DURATION", "Stop waiting after this time (default 15m)"},
	QUIET_NO_PROGRESS,
	{"role", 0, "ROLE", "Role of the node: worker or manager"},
	{"label-add", 0, "KEY=VALUE", "Add or update a label (can be repeated)"},
	{"label-rm", 0, "KEY", "Remove a label (can be repeated)"},
	{0},
};

/*
 * cli/service/service_flags.h has tables of the options that describe a service. These macros turn a row of
 * such a table into a cli_option. In `service update`, each list option becomes a pair of options:
 * for example, --env becomes --env-add and --env-rm.
 */
#define VALUE_OPTION(name, placeholder, setter, help)         {name, 0, placeholder, help},
#define SHORT_OPTION(name, letter, placeholder, setter, help) {name, letter, placeholder, help},
#define SWITCH_OPTION(name, letter, setter, help)             {name, letter, NULL, help},
#define LIST_OPTION(name, letter, update_name, placeholder, rm_placeholder, setter, help) \
	{name, letter, placeholder, "Add " help " (can be repeated)"},
#define ADD_RM_OPTIONS(name, letter, update_name, placeholder, rm_placeholder, setter, help) \
	{update_name "-add", 0, placeholder, "Add or update " help " (can be repeated)"},    \
		{update_name "-rm", 0, rm_placeholder, "Remove " help " (can be repeated)"},

static const struct cli_option run_options[] = {
	{"name", 0, "NAME", "Task name (default: generated)"},
	// clang-format off
	TASK_VALUE_OPTIONS(VALUE_OPTION)
	SERVICE_SHORT_OPTIONS(SHORT_OPTION)
	SERVICE_SWITCHES(SWITCH_OPTION)
	SERVICE_CAP_AND_LOG_OPTIONS(VALUE_OPTION)
	TASK_LIST_OPTIONS(LIST_OPTION)
	// clang-format on
	{"env-file", 0, "FILE", "Read environment variables from a file (can be repeated)"},
	{"with-registry-auth", 0, NULL, "Send your registry credentials to the nodes"},
	{"keep", 0, NULL, "Keep the task for an hour after it has ended"},
	{"rm", 0, NULL, "Accepted for compatibility; the task is removed by default"},
	DETACH,
	{0},
};

static const struct cli_option service_create_options[] = {
	{"name", 0, "NAME", "Service name (default: generated)"},
	{"mode", 0, "MODE",
	 "Service mode: replicated (default), global, replicated-job or global-job"},
	// clang-format off
	SERVICE_VALUE_OPTIONS(VALUE_OPTION)
	SERVICE_SHORT_OPTIONS(SHORT_OPTION)
	SERVICE_SWITCHES(SWITCH_OPTION)
	SERVICE_CAP_AND_LOG_OPTIONS(VALUE_OPTION)
	SERVICE_LIST_OPTIONS(LIST_OPTION)
	// clang-format on
	{"env-file", 0, "FILE", "Read environment variables from a file (can be repeated)"},
	{"with-registry-auth", 0, NULL, "Send your registry credentials to the nodes"},
	{"no-resolve-image", 0, NULL, "Do not query the registry to resolve the image digest"},
	DETACH,
	TIMEOUT,
	QUIET_NO_PROGRESS,
	{0},
};

static const struct cli_option service_update_options[] = {
	{"image", 0, "IMAGE", "Service image tag"},
	{"args", 0, "COMMAND", "Service command args"},
	{"force", 0, NULL, "Force an update even if no changes require it"},
	{"rollback", 0, NULL, "Roll back to the previous version"},
	// clang-format off
	SERVICE_VALUE_OPTIONS(VALUE_OPTION)
	SERVICE_SHORT_OPTIONS(SHORT_OPTION)
	SERVICE_SWITCHES(SWITCH_OPTION)
	SERVICE_CAP_AND_LOG_OPTIONS(VALUE_OPTION)
	SERVICE_LIST_OPTIONS(ADD_RM_OPTIONS)
	// clang-format on
	{"with-registry-auth", 0, NULL, "Send your registry credentials to the nodes"},
	{"no-resolve-image", 0, NULL, "Do not query the registry to resolve the image digest"},
	DETACH,
	TIMEOUT,
	QUIET_NO_PROGRESS,
	{0},
};

static const struct cli_option build_options[] = {
	{"file", 'f', "FILE",
	 "Name of the Dockerfile (default CONTEXT/Dockerfile), or - for standard input"},
	{"tag", 't', "NAME", "Name and optionally a tag, as name:tag (can be repeated)"},
	{"target", 0, "STAGE", "Set the target build stage (default: the last)"},
	{"build-arg", 0, "NAME[=VALUE]", "Set a build-time variable (can be repeated)"},
	{"build-context", 0, "NAME=SOURCE",
	 "Additional build context: a directory, a git URL or docker-image://IMAGE"},
	{"ssh", 0, "ID[=PATH]",
	 "SSH agent or key to offer to the build, such as default (can be repeated)"},
	{"secret", 0, "id=NAME[,src=FILE]", "Secret to expose to the build (can be repeated)"},
	{"label", 0, "KEY=VALUE", "Set metadata for the image (can be repeated)"},
	{"no-cache", 0, NULL, "Do not use the cache when building the image"},
	{"pull", 0, NULL, "Always attempt to pull newer base images"},
	{"push", 0, NULL, "Push the image after the build"},
	{"output", 'o', "DEST",
	 "Output destination: DIR, or type=image|local|tar|oci|docker,dest=PATH"},
	{"on", 0, "NODE",
	 "Node to build on (default: this host, or the builder that a remote cluster chooses)"},
	{"progress", 0, "TYPE", "Type of progress output: auto (default), tty, plain or quiet"},
	{"iidfile", 0, "FILE", "Write the image ID to a file"},
	{"network", 0, "MODE", "Networking mode for RUN instructions: default, none or host"},
	{"platform", 0, "OS/ARCH", "Set the target platform of the build"},
	{"memory", 'm', "SIZE", "Memory limit for each RUN instruction"},
	{"cpus", 0, "N", "CPU limit for each RUN instruction"},
	QUIET_NO_PROGRESS,
	{0},
};

static const struct cli_option image_save_options[] = {
	{"output", 'o', "FILE", "Write to a file instead of standard output"},
	{"format", 0, "FORMAT", "Archive format: docker (default; also a valid OCI layout) or oci"},
	{0},
};

#define IMAGES_OF_NODE                                                                         \
	{                                                                                      \
		"node", 0, "NODE",                                                             \
			"Act on this node (default: this host; with a certificate, all nodes)" \
	}

static const struct cli_option image_prune_options[] = {
	{"all", 'a', NULL, "Also remove unused tagged images, as well as incomplete pulls"},
	{"build-cache", 0, NULL, "Also remove the whole build cache"},
	IMAGES_OF_NODE,
	IGNORED_FORCE,
	{0},
};

static const struct cli_option builder_prune_options[] = {
	{"all", 'a', NULL, "Accepted for compatibility; the whole cache is removed by default"},
	{"keep-storage", 0, "BYTES",
	 "Maximum size to keep in each of the two caches (build steps and cache mounts)"},
	IMAGES_OF_NODE,
	IGNORED_FORCE,
	{0},
};

static const struct cli_option logs_options[] = {
	{"follow", 'f', NULL, "Follow log output"},
	LOG_FILTER_OPTIONS,
	{"no-task-ids", 0, NULL, "Do not include task IDs in output"},
	{"details", 0, NULL, "Accepted for compatibility; lines have no extra attributes"},
	{"timestamps", 't', NULL, "Show timestamps"},
	{"raw", 0, NULL, "Do not prefix lines with the task name"},
	NO_TRUNC,
	NO_RESOLVE,
	{0},
};

static const struct cli_option exec_options[] = {
	{"interactive", 'i', NULL, "Keep standard input open"},
	{"tty", 't', NULL, "Allocate a pseudo-TTY"},
	{"detach", 'd', NULL, "Run the command in the background"},
	{"env", 'e', "NAME=VALUE", "Set an environment variable (can be repeated)"},
	{"user", 'u', "USER[:GROUP]", "Username or UID, optionally with a group"},
	{"workdir", 'w', "DIR", "Working directory inside the container"},
	{0},
};

/* Options of all commands that read stack files. */
#define STACK_FILE_OPTIONS                                                                      \
	{"compose-file", 'c', "FILE", "Stack file, or - for standard input (can be repeated)"}, \
		{"rules", 0, "RULES",                                                           \
		 "stack, or compose as in \"up\" (default: the deployed stack's, or stack)"},   \
		{"env-file", 0, "FILE",                                                         \
		 "Read variables from this file instead of .env (can be repeated)"},            \
	{                                                                                       \
		"profile", 0, "NAME", "Enable a profile (can be repeated)"                      \
	}

static const struct cli_option deploy_options[] = {
	STACK_FILE_OPTIONS,
	{"prune", 0, NULL, "Remove services and other objects that the file no longer defines"},
	WRITABLE_SOURCE_OPTIONS,
	REFUSE_RISKS,
	NO_BACKUP,
	BESIDE_DOCKER,
	{"build", 0, NULL, "Build images before deploying"},
	{"renew-anon-volumes", 'V', NULL, "Give the tasks new, empty anonymous volumes"},
	{"resolve-image", 0, "WHEN",
	 "Query the registry to resolve image digests: always (default), changed or never"},
	{"with-registry-auth", 0, NULL, "Send your registry credentials to the nodes"},
	{"dry-run", 0, NULL, "Only show what would change, as \"stack plan\" does"},
	DETACH,
	TIMEOUT,
	QUIET_NO_PROGRESS,
	{0},
};

static const struct cli_option plan_options[] = {
	{"dry-run", 0, NULL, "Accepted for compatibility; a plan changes nothing"},
	STACK_FILE_OPTIONS,
	{"build", 0, NULL, "Build images first, to show which of them change"},
	{"resolve-image", 0, "WHEN",
	 "Query the registry to resolve image digests: always (default), changed or never"},
	{"prune", 0, NULL, "Also show what \"deploy --prune\" would remove"},
	WRITABLE_SOURCE_OPTIONS,
	REFUSE_RISKS,
	NO_BACKUP,
	BESIDE_DOCKER,
	{"renew-anon-volumes", 'V', NULL,
	 "Also show the tasks that would get new anonymous volumes"},
	PLAN_FORMAT,
	SHOW_ENV,
	{0},
};

static const struct cli_option stack_config_options[] = {
	STACK_FILE_OPTIONS,
	{"skip-interpolation", 0, NULL, "Do not interpolate variables"},
	{"format", 0, "FORMAT", "Format output as yaml (default) or json"},
	{0},
};

static const struct cli_option network_create_options[] = {
	{"driver", 'd', "DRIVER", "Driver: overlay (default) or bridge"},
	{"subnet", 0, "SUBNET", "Subnet in CIDR format"},
	{"gateway", 0, "ADDRESS", "Gateway of the subnet"},
	{"internal", 0, NULL, "Restrict external access to the network"},
	{"attachable", 0, NULL, "Allow one-off tasks (swarmctl run) to attach to the network"},
	{"opt", 'o', "KEY=VALUE", "Driver option (can be repeated)"},
	{"label", 0, "KEY=VALUE", "Set a label (can be repeated)"},
	{0},
};

#define PROJECT_TARGET(name)                                                                     \
	{                                                                                        \
		name, 0, "TARGET", "The backup target (default: the project's, or the only one)" \
	}

static const struct cli_option port_forward_options[] = {
	{"project-name", 'p', "NAME", "Take TASK for a service of this stack, such as a preview"},
	{0},
};

static const struct cli_option stack_restore_options[] = {
	{"as", 0, "STACK", "Restore the data for this other stack, such as a staging copy"},
	{"at", 0, "TIME", "Use the last backup up to this date or time, or this long ago"},
	{"cancel", 0, NULL, "End the restore that is under way"},
	DETACH,
	{"dry-run", 0, NULL, "Only show what would be restored"},
	PROJECT_TARGET("from"),
	{"origin", 0, "NAME", "Choose among the backups that this cluster wrote"},
	QUIET_NO_PROGRESS,
	{"release", 0, NULL, "Also deploy the release that wrote the data (needs --keep-cluster)"},
	{"snapshot", 0, "ID", "Use this backup"},
	TASKS_TIMEOUT,
	{0},
};

static const struct cli_option volume_restore_options[] = {
	{"as", 0, "NAME", "Restore this volume alone, as a new volume with this name"},
	{"at", 0, "TIME", "Use the last backup up to this date or time, or this long ago"},
	DETACH,
	BACKUP_TARGET("from"),
	{"node", 0, "NODE", "The node to restore to (default: the volume's, if it is available)"},
	QUIET_NO_PROGRESS,
	{"origin", 0, "NAME", "Choose among the backups that this cluster wrote"},
	{"snapshot", 0, "ID", "Use this backup"},
	TASKS_TIMEOUT,
	{0},
};

static const struct cli_option backup_target_options[] = {
	{"credentials", 0, "FILE", "For S3: AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=…"},
	{"keep-cluster", 0, NULL,
	 "Also save the cluster's state, secrets, built images and sent files"},
	{"known-hosts", 0, "FILE", "For SFTP: the server's host keys, as ssh-keyscan prints them"},
	{"node", 0, "NODE", "The manager that runs restic (default: the leader)"},
	{"password-file", 0, "FILE",
	 "The password that encrypts the backups, or - for standard input"},
	{"replace", 0, NULL, "Change a target that exists"},
	{"ssh-key", 0, "FILE", "For SFTP: a private key without a passphrase"},
	{0},
};

static const struct cli_option volume_create_options[] = {
	{"driver", 'd', "DRIVER", "Driver: local (default)"},
	{"opt", 'o', "KEY=VALUE",
	 "Driver option; KEY is \"type\", \"device\" or \"o\" (can be repeated)"},
	{"label", 0, "KEY=VALUE", "Set a label (can be repeated)"},
	{0},
};

static const struct cli_option dashboard_options[] = {
	{"port", 'p', "PORT", "Port to listen on at 127.0.0.1 (default: any free port)"},
	{"write", 0, NULL,
	 "Allow changes: running commands, deploying, rolling back, scaling and draining"},
	{0},
};

static const struct cli_option operator_create_options[] = {
	{"project", 0, "NAME", "Limit the context to this project (can be repeated)"},
	{"force", 0, NULL, "With --project, accept a project that has root on the nodes"},
	{"previews", 0, NULL, "With --project, allow only making previews, which start empty"},
	{"with-data", 0, NULL, "With --previews, let it read all of production's data"},
	{"with-secret", 0, "NAME",
	 "With --previews, let it use this external secret or config (can be repeated)"},
	{"read-only", 0, NULL, "Give the operator read-only access"},
	{"lifetime", 0, "DURATION",
	 "How long the context is valid, such as 12h or 30d (default 365d)"},
	{"address", 0, "HOST[:PORT]",
	 "Address at which the operator reaches a manager (can be repeated)"},
	{"output", 'o', "FILE", "Write to a file instead of standard output"},
	{0},
};

static const struct cli_option operator_renew_options[] = {
	{"lifetime", 0, "DURATION", "How long the new context is valid (default: as the last one)"},
	{"address", 0, "HOST[:PORT]",
	 "Address at which the operator reaches a manager (can be repeated)"},
	{"output", 'o', "FILE", "Write to a file instead of standard output"},
	{0},
};

static const struct cli_option audit_options[] = {
	{"since", 0, "TIME", "Show calls since a time: 2026-01-31T12:00:00Z or 7d"},
	{"until", 0, "TIME", "Show calls until this time"},
	{"operator", 0, "NAME", "Show only this operator's calls"},
	FORMAT,
	{0},
};

static const struct cli_option context_import_options[] = {
	{"name", 0, "NAME", "Context name (default: the file's name)"},
	{0},
};

static const struct cli_option image_load_options[] = {
	{"input", 'i', "FILE", "Read from an archive file instead of standard input"},
	QUIET_NO_PROGRESS,
	{0},
};

static const struct cli_option events_options[] = {
	{"since", 0, "TIME",
	 "Show events since an absolute or relative time: 2026-01-31T12:00:00Z or 10m"},
	{"until", 0, "TIME", "Stream events until this time, which may be \"now\""},
	FILTER,
	FORMAT,
	NO_TRUNC,
	{0},
};

/* Columns: name, usage, summary, options, handler, min_args, max_args, stop_at_first_arg. */
const struct command cli_commands[] = {
	{"init", "[OPTIONS] [[USER@]HOST]",
	 "Initialize a cluster on this host, or on another over ssh", init_options, cmd_init, 0, 1,
	 false},
	{"join", "[OPTIONS] MANAGER[:PORT]...", "Join a cluster", join_options, cmd_join, 1, 16,
	 false},
	{"join-token", "[OPTIONS] worker|manager",
	 "Show the command and token that new nodes use to join",
	 OPTIONS({"rotate", 0, NULL, "Replace the token; the old one stops working"},
		 {"quiet", 'q', NULL, "Only display the token"}),
	 cmd_join_token, 1, 1, false},
	{"rejoin", "MANAGER[:PORT]...",
	 "Reconnect to the managers if all of their addresses have changed", NULL, cmd_rejoin, 1,
	 16, false},
	{"leave", "[OPTIONS]", "Leave the cluster",
	 OPTIONS({"force", 'f', NULL, "Leave even if this node is a manager"}), cmd_leave, 0, 0,
	 false},
	{"update", "[OPTIONS]", "Update the cluster's settings", cluster_update_options,
	 cmd_cluster_update, 0, 0, false},
	{"unlock", "", "Unlock this manager after a reboot", NULL, cmd_unlock, 0, 0, false},
	{"unlock-key", "[OPTIONS]", "Manage the unlock key",
	 OPTIONS({"rotate", 0, NULL, "Rotate the unlock key"},
		 {"quiet", 'q', NULL, "Only display the key"}),
	 cmd_unlock_key, 0, 0, false},
	{"ca", "[OPTIONS]", "Display or rotate the root CA",
	 OPTIONS({"rotate", 0, NULL, "Replace the CA (same as \"swarmctl ca rotate\")"}, DETACH,
		 TIMEOUT, QUIET_NO_PROGRESS),
	 cmd_ca, 0, 0, false},
	{"ca rotate", "[OPTIONS]",
	 "Replace the root CA and every node's certificate without downtime",
	 OPTIONS(DETACH, TIMEOUT, QUIET_NO_PROGRESS), cmd_ca_rotate, 0, 0, false},
	{"cluster inspect", "[OPTIONS]", "Show the cluster's settings as JSON",
	 OPTIONS(INSPECT_FORMAT), cmd_cluster_inspect, 0, 0, false},
	{"cluster backup", "[OPTIONS] FILE",
	 "Save the cluster's state, encrypted with a passphrase",
	 OPTIONS(PASSPHRASE_FILE, {"check", 0, NULL, "Only show what is in an existing backup"}),
	 cmd_cluster_backup, 1, 1, false},
	{"cluster start", "[OPTIONS] [STACK...]",
	 "Start the services of a restored cluster, or stacks whose data is not back",
	 OPTIONS(DETACH, WAIT, TIMEOUT), cmd_cluster_start, 0, NO_LIMIT, false},
	{"cluster resume", "[OPTIONS]",
	 "Resume the schedules, webhooks and hooks of a restored cluster",
	 OPTIONS(DETACH, WAIT, TIMEOUT), cmd_cluster_resume, 0, 0, false},
	{"cluster upgrade", "[OPTIONS]", "Install a release over ssh, one node at a time",
	 cluster_upgrade_options, cmd_cluster_upgrade, 0, 0, false},
	{"cluster recover", "[OPTIONS]",
	 "Make this node the only manager after a permanent loss of quorum",
	 OPTIONS({"dry-run", 0, NULL,
		  "Only show this manager's log position and the unreachable managers"},
		 {"force", 'f', NULL, "Do not prompt for confirmation"}),
	 cmd_cluster_recover, 0, 0, false},

	{"host check", "[OPTIONS] [MANAGER[:PORT]...]",
	 "Check whether this host can be a node and can reach the given managers",
	 host_check_options, cmd_host_check, 0, 16, false},
	{"host stop", "", "Stop this host's containers and manager until its agent restarts", NULL,
	 cmd_host_stop, 0, 0, false},
	{"host stop-tasks", "", "Stop this host's tasks in order, before a reboot or power-off",
	 NULL, cmd_host_stop_tasks, 0, 0, false},

	{"node add", "[OPTIONS] [USER@]HOST...",
	 "Set up hosts over ssh and add them to the cluster", node_add_options, cmd_node_add, 1,
	 NO_LIMIT, false},
	{"node ls", "[OPTIONS]", "List nodes", LS_OPTIONS, cmd_node_ls, 0, 0, false},
	{"node inspect", "[OPTIONS] NODE...", "Display detailed information on one or more nodes",
	 OPTIONS(INSPECT_FORMAT, PRETTY), cmd_inspect, 1, NO_LIMIT, false},
	{"node ps", "[OPTIONS] [NODE...]",
	 "List tasks running on one or more nodes (default: this node)", PS_OPTIONS, cmd_node_ps, 0,
	 NO_LIMIT, false},
	{"node df", "[OPTIONS] [NODE...]", "List what fills the nodes' disks (default: all nodes)",
	 OPTIONS({"all", 'a', NULL, "Also list what takes less than 1MB"}, FORMAT), cmd_node_df, 0,
	 NO_LIMIT, false},
	{"node update", "[OPTIONS] NODE", "Update a node", node_update_options, cmd_node_update, 1,
	 1, false},
	{"node promote", "NODE...", "Promote workers to managers", NULL, cmd_node_promote, 1,
	 NO_LIMIT, false},
	{"node demote", "NODE...", "Demote managers to workers", NULL, cmd_node_demote, 1, NO_LIMIT,
	 false},
	{"node retire", "[OPTIONS] NODE",
	 "Move everything off a node, and remove it from the cluster",
	 OPTIONS({"dry-run", 0, NULL, "Only list what exists nowhere else"}, LEAVE_OTHER_DATA,
		 QUIET_NO_PROGRESS,
		 {"timeout", 0, "DURATION",
		  "Stop waiting for a step after this time (default 15m)"}),
	 cmd_node_retire, 1, 1, false},
	{"node rm", "[OPTIONS] NODE...", "Remove one or more nodes",
	 OPTIONS({"force", 'f', NULL, "Remove a node even if it is not down"}), cmd_node_rm, 1,
	 NO_LIMIT, false},

	{"up", "[OPTIONS] [SERVICE...]", "Build and deploy a Compose project", up_options, cmd_up,
	 0, NO_LIMIT, false},
	{"down", "[OPTIONS] [SERVICE...]", "Remove a Compose project, but keep its data",
	 down_options, cmd_down, 0, NO_LIMIT, false},
	{"adopt", "[OPTIONS] [PROJECT...]",
	 "List Docker's projects and stacks, or move them here with their data",
	 OPTIONS({"back", 0, NULL, "Return them to Docker, with the newest data"},
		 {"done", 0, NULL, "Make Docker forget them; there is no way back"},
		 {"env", 'e', "NAME[=VALUE]",
		  "Set a variable for a project's files on its node (can be repeated)"},
		 {"file", 'f', "FILE",
		  "Read this Compose file instead of those on the node (can be repeated)"},
		 {"force", 0, NULL, "Continue despite the refusals that name this option"},
		 {"open-ports", 0, NULL,
		  "Free their ports of the node, and with --force of their addresses"},
		 {"timeout", 0, "DURATION",
		  "Time limit for each wait (default 10m for tasks, 1m for ports)"},
		 FORMAT),
	 cmd_adopt, 0, NO_LIMIT, false},
	{"compose attach", "[OPTIONS] SERVICE",
	 "Connect this terminal to a container's main process", compose_attach_options,
	 cmd_compose_attach, 1, 1, false},
	{"compose build", "[OPTIONS] [SERVICE...]", "Build the services' images in the cluster",
	 compose_build_options, cmd_compose_build, 0, NO_LIMIT, false},
	{"compose config", "[OPTIONS] [SERVICE...]", "Check the files, and print them merged",
	 compose_config_options, cmd_compose_config, 0, NO_LIMIT, false},
	{"compose cp", "[OPTIONS] [SERVICE:]SRC_PATH [SERVICE:]DEST_PATH",
	 "Copy files to or from a service's containers", compose_cp_options, cmd_compose_cp, 2, 2,
	 false},
	{"compose create", "[OPTIONS] [SERVICE...]", "Create the containers without starting them",
	 compose_create_options, cmd_compose_create, 0, NO_LIMIT, false},
	{"compose down", "[OPTIONS] [SERVICE...]", "Remove the project, but keep its data",
	 down_options, cmd_down, 0, NO_LIMIT, false},
	{"compose events", "[OPTIONS] [SERVICE...]",
	 "Show what happens to the containers from now on", compose_events_options,
	 cmd_compose_events, 0, NO_LIMIT, false},
	{"compose exec", "[OPTIONS] SERVICE COMMAND [ARG...]",
	 "Execute a command in a running container", compose_exec_options, cmd_compose_exec, 2,
	 NO_LIMIT, true},
	{"compose images", "[OPTIONS] [SERVICE...]", "List the containers' images",
	 compose_images_options, cmd_compose_images, 0, NO_LIMIT, false},
	{"compose kill", "[OPTIONS] [SERVICE...]", "Send a signal to the containers",
	 compose_kill_options, cmd_compose_kill, 0, NO_LIMIT, false},
	{"compose logs", "[OPTIONS] [SERVICE...]", "Show the containers' output",
	 compose_logs_options, cmd_compose_logs, 0, NO_LIMIT, false},
	{"compose ls", "[OPTIONS]", "List the projects in the cluster", compose_ls_options,
	 cmd_compose_ls, 0, 0, false},
	{"compose pause", "[SERVICE...]", "Freeze the containers", NULL, cmd_compose_pause, 0,
	 NO_LIMIT, false},
	{"compose port", "[OPTIONS] SERVICE PORT", "Print the address at which a port is published",
	 compose_port_options, cmd_compose_port, 2, 2, false},
	{"compose ps", "[OPTIONS] [SERVICE...]", "List the containers", compose_ps_options,
	 cmd_compose_ps, 0, NO_LIMIT, false},
	{"compose pull", "[OPTIONS] [SERVICE...]", "Pull the services' images to the nodes",
	 compose_pull_options, cmd_compose_pull, 0, NO_LIMIT, false},
	{"compose push", "[OPTIONS] [SERVICE...]", "Push the built images to their registries",
	 compose_push_options, cmd_compose_push, 0, NO_LIMIT, false},
	{"compose restart", "[OPTIONS] [SERVICE...]", "Restart the containers",
	 compose_restart_options, cmd_compose_restart, 0, NO_LIMIT, false},
	{"compose rm", "[OPTIONS] [SERVICE...]", "Remove stopped containers", compose_rm_options,
	 cmd_compose_rm, 0, NO_LIMIT, false},
	{"compose run", "[OPTIONS] SERVICE [COMMAND] [ARG...]",
	 "Run a one-off command with a service's settings and data", compose_run_options,
	 cmd_compose_run, 1, NO_LIMIT, true},
	{"compose scale", "[OPTIONS] SERVICE=REPLICAS...", "Set the number of replicas",
	 compose_scale_options, cmd_compose_scale, 1, NO_LIMIT, false},
	{"compose start", "[OPTIONS] [SERVICE...]", "Start stopped containers",
	 compose_start_options, cmd_compose_start, 0, NO_LIMIT, false},
	{"compose stats", "[OPTIONS] [SERVICE...]",
	 "Show the containers' CPU, memory and network usage", compose_stats_options,
	 cmd_compose_stats, 0, NO_LIMIT, false},
	{"compose stop", "[OPTIONS] [SERVICE...]", "Stop the containers, and keep them",
	 compose_stop_options, cmd_compose_stop, 0, NO_LIMIT, false},
	{"compose top", "[SERVICE...]", "List the containers' processes", NULL, cmd_compose_top, 0,
	 NO_LIMIT, false},
	{"compose unpause", "[SERVICE...]", "Resume paused containers", NULL, cmd_compose_unpause,
	 0, NO_LIMIT, false},
	{"compose up", "[OPTIONS] [SERVICE...]", "Build and deploy the project", up_options, cmd_up,
	 0, NO_LIMIT, false},
	{"compose version", "[OPTIONS]", "Print the version", compose_version_options,
	 cmd_compose_version, 0, 0, false},
	{"compose volumes", "[OPTIONS] [SERVICE...]", "List the project's named volumes",
	 compose_images_options, cmd_compose_volumes, 0, NO_LIMIT, false},
	{"compose wait", "[OPTIONS] SERVICE...",
	 "Wait until containers exit, and exit with their status", compose_wait_options,
	 cmd_compose_wait, 1, NO_LIMIT, false},

	{"stack deploy", "[OPTIONS] STACK", "Deploy a new stack or update an existing stack",
	 deploy_options, cmd_stack_deploy, 1, 1, false},
	{"stack up", "[OPTIONS] STACK", "Alias for \"stack deploy\"", deploy_options,
	 cmd_stack_deploy, 1, 1, false},
	{"stack plan", "[OPTIONS] STACK", "Show what a deploy would change", plan_options,
	 cmd_stack_plan, 1, 1, false},
	{"stack rollback", "[OPTIONS] STACK [GENERATION]",
	 "Roll a stack back to an earlier generation (see \"swarmctl stack history\")",
	 OPTIONS({"dry-run", 0, NULL, "Only show what would change"}, PLAN_FORMAT, SHOW_ENV, CARRY,
		 REFUSE_RISKS, DETACH, TIMEOUT, QUIET_NO_PROGRESS),
	 cmd_stack_rollback, 1, 2, false},
	{"stack history", "[OPTIONS] STACK", "List a stack's deploys, and the changes of its data",
	 OPTIONS({"all", 'a', NULL, "List the changes of data even if the output is no terminal"},
		 FILTER_SUCH_AS("id=3"), FORMAT,
		 {"quiet", 'q', NULL, "Only display generation numbers"}, NO_TRUNC),
	 cmd_stack_history, 1, 1, false},
	{"stack run", "[OPTIONS] SERVICE [COMMAND] [ARG...]",
	 "Run a one-off command with a service's image and settings",
	 OPTIONS({"env", 'e', "NAME=VALUE", "Set an environment variable (can be repeated)"},
		 {"keep", 0, NULL, "Keep the task for an hour after it has ended"}, DETACH),
	 cmd_stack_run, 1, NO_LIMIT, true},
	{"stack inspect", "[OPTIONS] STACK", "List what a project has been given outside itself",
	 OPTIONS(FORMAT), cmd_stack_inspect, 1, 1, false},
	{"stack ls", "[OPTIONS]", "List stacks", LS_OPTIONS, cmd_stack_ls, 0, 0, false},
	{"stack data", "[OPTIONS] STACK", "List a stack's data, and what protects it",
	 OPTIONS(FORMAT), cmd_stack_data, 1, 1, false},
	{"stack backup", "[OPTIONS] STACK", "Back up all of a stack's data now, at one instant",
	 OPTIONS(DETACH, QUIET_NO_PROGRESS, PROJECT_TARGET("to")), cmd_stack_backup, 1, 1, false},
	{"stack backups", "[OPTIONS] STACK", "List a stack's backups",
	 OPTIONS(FORMAT, PROJECT_TARGET("from"), QUIET_IDS_ONLY), cmd_stack_backups, 1, 1, false},
	{"stack restore", "[OPTIONS] STACK",
	 "Restore all of a stack's data from a backup, and keep the data that it replaces",
	 stack_restore_options, cmd_stack_restore, 1, 1, false},
	{"stack promote", "[OPTIONS] STACK",
	 "Switch to the standby of the data that a stack has lost with a node",
	 OPTIONS({"common-instant", 0, NULL,
		  "Take the data on the other nodes back to the same instant, and keep it too"},
		 DETACH, {"dry-run", 0, NULL, "Only show what would be given up"},
		 QUIET_NO_PROGRESS, TASKS_TIMEOUT),
	 cmd_stack_promote, 1, 1, false},
	{"stack undo", "[OPTIONS] STACK [ENTRY]",
	 "Return a stack's data and release to just before an entry of its history",
	 OPTIONS({"dry-run", 0, NULL, "Only show what would return, and what would be set aside"},
		 QUIET_NO_PROGRESS, TASKS_TIMEOUT),
	 cmd_stack_undo, 1, 2, false},
	{"stack ps", "[OPTIONS] STACK", "List the tasks in the stack", PS_OPTIONS, cmd_stack_ps, 1,
	 1, false},
	{"stack logs", "[OPTIONS] STACK", "Fetch the logs of a stack", logs_options,
	 cmd_service_logs, 1, 1, false},
	{"stack services", "[OPTIONS] STACK", "List the services in the stack", LS_OPTIONS,
	 cmd_stack_services, 1, 1, false},
	{"stack rm", "[OPTIONS] STACK...", "Remove one or more stacks", OPTIONS(DETACH, TIMEOUT),
	 cmd_stack_rm, 1, NO_LIMIT, false},
	{"stack config", "[OPTIONS]", "Print the final stack file, after merging and interpolation",
	 stack_config_options, cmd_stack_config, 0, 0, false},

	{"run", "[OPTIONS] IMAGE [COMMAND] [ARG...]",
	 "Run a one-off container in the cluster and exit with its status", run_options, cmd_run, 1,
	 NO_LIMIT, true},
	{"service create", "[OPTIONS] IMAGE [COMMAND] [ARG...]", "Create a new service",
	 service_create_options, cmd_service_create, 1, NO_LIMIT, true},
	{"service ls", "[OPTIONS]", "List services", LS_OPTIONS, cmd_service_ls, 0, 0, false},
	{"service ps", "[OPTIONS] SERVICE...", "List the tasks of one or more services", PS_OPTIONS,
	 cmd_service_ps, 1, NO_LIMIT, false},
	{"service inspect", "[OPTIONS] SERVICE...",
	 "Display detailed information on one or more services", OPTIONS(INSPECT_FORMAT, PRETTY),
	 cmd_inspect, 1, NO_LIMIT, false},
	{"service logs", "[OPTIONS] SERVICE|TASK", "Fetch the logs of a service or task",
	 logs_options, cmd_service_logs, 1, 1, false},
	{"logs", "[OPTIONS] SERVICE|TASK", "Alias for \"service logs\"", logs_options,
	 cmd_service_logs, 1, 1, false},
	{"service scale", "[OPTIONS] SERVICE=REPLICAS...", "Scale one or more replicated services",
	 OPTIONS(DETACH, TIMEOUT), cmd_service_scale, 1, NO_LIMIT, false},
	{"service update", "[OPTIONS] SERVICE", "Update a service", service_update_options,
	 cmd_service_update, 1, 1, false},
	{"service rollback", "[OPTIONS] SERVICE", "Revert changes to a service's configuration",
	 OPTIONS(DETACH, TIMEOUT, QUIET_NO_PROGRESS), cmd_service_rollback, 1, 1, false},
	{"service rm", "SERVICE...", "Remove one or more services", NULL, cmd_object_rm, 1,
	 NO_LIMIT, false},

	{"network create", "[OPTIONS] NETWORK", "Create a network", network_create_options,
	 cmd_object_create, 1, 1, false},
	{"network ls", "[OPTIONS]", "List networks", LS_OPTIONS, cmd_object_ls, 0, 0, false},
	{"network inspect", "[OPTIONS] NETWORK...",
	 "Display detailed information on one or more networks", OPTIONS(INSPECT_FORMAT),
	 cmd_inspect, 1, NO_LIMIT, false},
	{"network rm", "NETWORK...", "Remove one or more networks", NULL, cmd_object_rm, 1,
	 NO_LIMIT, false},
	{"secret create", "[OPTIONS] SECRET FILE|-",
	 "Create a secret from a file or standard input", SECRET_CREATE_OPTIONS, cmd_object_create,
	 2, 2, false},
	{"secret update", "[OPTIONS] SECRET [FILE|-]",
	 "Change a secret and restart the services that use it", SECRET_UPDATE_OPTIONS,
	 cmd_secret_or_config_update, 1, 2, false},
	{"secret variables", "SECRET", "List the names of the variables in a secret env file", NULL,
	 cmd_secret_variables, 1, 1, false},
	{"secret set", "[OPTIONS] SECRET VARIABLE[=VALUE]...",
	 "Set variables in a secret env file; a missing value is read from standard input",
	 OPTIONS(DETACH, TIMEOUT), cmd_secret_set, 2, NO_LIMIT, false},
	{"secret unset", "[OPTIONS] SECRET VARIABLE...", "Remove variables from a secret env file",
	 OPTIONS(DETACH, TIMEOUT), cmd_secret_unset, 2, NO_LIMIT, false},
	{"secret rollback", "[OPTIONS] SECRET", "Take the last update of a secret back",
	 OPTIONS(DETACH, TIMEOUT), cmd_secret_rollback, 1, 1, false},
	{"login", "[OPTIONS] [REGISTRY]", "Log in to a registry (default docker.io)",
	 OPTIONS({"username", 'u', "USER", "Username"},
		 {"password", 'p', "PASSWORD", "Password (insecure: visible in the process list)"},
		 {"password-stdin", 0, NULL, "Take the password from standard input"},
		 {"cluster", 0, NULL, "Also send the credentials to the nodes"}),
	 cmd_login, 0, 1, false},
	{"logout", "[OPTIONS] [REGISTRY]", "Log out from a registry",
	 OPTIONS({"cluster", 0, NULL, "Also remove the credentials from the nodes"}), cmd_logout, 0,
	 1, false},
	{"registry ls", "[OPTIONS]", "List the registries that nodes have credentials for",
	 LS_OPTIONS, cmd_object_ls, 0, 0, false},
	{"registry rm", "REGISTRY...", "Remove registry credentials from the nodes", NULL,
	 cmd_object_rm, 1, NO_LIMIT, false},
	{"secret ls", "[OPTIONS]", "List secrets", LS_OPTIONS, cmd_object_ls, 0, 0, false},
	{"secret inspect", "[OPTIONS] SECRET...",
	 "Display detailed information on one or more secrets", OPTIONS(INSPECT_FORMAT, PRETTY),
	 cmd_inspect, 1, NO_LIMIT, false},
	{"secret rm", "SECRET...", "Remove one or more secrets", NULL, cmd_object_rm, 1, NO_LIMIT,
	 false},
	{"config create", "[OPTIONS] CONFIG FILE|-",
	 "Create a config from a file or standard input", SECRET_CREATE_OPTIONS, cmd_object_create,
	 2, 2, false},
	{"config update", "[OPTIONS] CONFIG [FILE|-]",
	 "Change a config and restart the services that use it", SECRET_UPDATE_OPTIONS,
	 cmd_secret_or_config_update, 1, 2, false},
	{"config ls", "[OPTIONS]", "List configs", LS_OPTIONS, cmd_object_ls, 0, 0, false},
	{"config inspect", "[OPTIONS] CONFIG...",
	 "Display detailed information on one or more configs", OPTIONS(INSPECT_FORMAT, PRETTY),
	 cmd_inspect, 1, NO_LIMIT, false},
	{"config rm", "CONFIG...", "Remove one or more configs", NULL, cmd_object_rm, 1, NO_LIMIT,
	 false},
	{"volume create", "[OPTIONS] VOLUME", "Create a volume", volume_create_options,
	 cmd_object_create, 1, 1, false},
	{"volume ls", "[OPTIONS]", "List volumes and the nodes that have them",
	 OPTIONS({"deleted", 0, NULL, "List instead the deleted data that the nodes still have"},
		 FILTER, FORMAT, {"quiet", 'q', NULL, "Only display volume names"}, NO_TRUNC),
	 cmd_volume_ls, 0, 0, false},
	{"volume inspect", "[OPTIONS] VOLUME...",
	 "Display detailed information on one or more volumes", OPTIONS(INSPECT_FORMAT),
	 cmd_volume_inspect, 1, NO_LIMIT, false},
	{"volume move", "[OPTIONS] VOLUME [NODE]", "Move a volume and its tasks to another node",
	 OPTIONS({"cancel", 0, NULL, "End the move or restore that is under way"}, DETACH,
		 LEAVE_OTHER_DATA, QUIET_NO_PROGRESS, TASKS_TIMEOUT),
	 cmd_volume_move, 1, 2, false},
	{"volume promote", "[OPTIONS] VOLUME", "Run a volume's tasks on its standby",
	 OPTIONS(DETACH,
		 {"force", 0, NULL,
		  "Go without the last changes, even if the volume's node seems to be up"},
		 QUIET_NO_PROGRESS, TASKS_TIMEOUT),
	 cmd_volume_promote, 1, 1, false},
	{"volume adopt", "[OPTIONS] VOLUME [NODE]",
	 "Run a volume's tasks on the data that a node has, or has kept",
	 OPTIONS({"alone", 0, NULL, "Put back no other data that was kept at the same time"},
		 DETACH, {"from", 0, "KEPT", "Put this kept data back, such as db.kept-2"},
		 QUIET_NO_PROGRESS, TASKS_TIMEOUT),
	 cmd_volume_adopt, 1, 2, false},
	{"volume carry", "[OPTIONS] OLD [NEW]",
	 "Copy data that was left behind to what has taken its place, or to NEW",
	 OPTIONS({"dry-run", 0, NULL, "Only show what would be copied"}, QUIET_NO_PROGRESS,
		 TASKS_TIMEOUT),
	 cmd_volume_carry, 1, 2, false},
	{"volume take-over", "[OPTIONS] PATH...",
	 "Copy a host's directory into its stack, so that it can move and be backed up",
	 OPTIONS({"force", 0, NULL, "Go ahead although other services stay on the original"},
		 QUIET_NO_PROGRESS, TASKS_TIMEOUT),
	 cmd_volume_take_over, 1, NO_LIMIT, false},
	{"volume backup", "[OPTIONS] VOLUME", "Back up a volume now",
	 OPTIONS(DETACH, BACKUP_TARGET("to")), cmd_volume_backup, 1, 1, false},
	{"volume backups", "[OPTIONS] VOLUME", "List a volume's backups",
	 OPTIONS(FORMAT, BACKUP_TARGET("from"), QUIET_IDS_ONLY), cmd_volume_backups, 1, 1, false},
	{"volume restore", "[OPTIONS] VOLUME",
	 "Restore a volume from a backup, and keep the data that it replaces",
	 volume_restore_options, cmd_volume_restore, 1, 1, false},
	{"volume forget", "[OPTIONS] VOLUME|PATH...",
	 "Stop waiting for a volume's data, or dismiss a notice about it; deletes no files",
	 OPTIONS(DETACH, WAIT, TIMEOUT), cmd_volume_forget, 1, NO_LIMIT, false},
	{"volume rm", "[OPTIONS] VOLUME...",
	 "Remove volumes; their data can be brought back for a week",
	 OPTIONS({"force", 'f', NULL, "Ignore volumes that do not exist"},
		 {"node", 0, "NODE", "Delete only this node's copy, which no task may be using"},
		 PURGE),
	 cmd_volume_rm, 1, NO_LIMIT, false},
	{"volume prune", "[OPTIONS]", "Remove unused anonymous volumes",
	 OPTIONS(IGNORED_FORCE, PURGE), cmd_volume_prune, 0, 0, false},
	{"backup-target create", "[OPTIONS] NAME REPOSITORY",
	 "Add a directory, an SFTP server or an S3 bucket for backups", backup_target_options,
	 cmd_backup_target_create, 2, 2, false},
	{"backup-target ls", "[OPTIONS]", "List backup targets",
	 OPTIONS(FORMAT, {"quiet", 'q', NULL, "Only display names"}), cmd_backup_target_ls, 0, 0,
	 false},
	{"backup-target prune", "TARGET",
	 "Remove the backups that have expired, and free their room", NULL, cmd_backup_target_prune,
	 1, 1, false},
	{"backup-target rm", "TARGET...", "Remove backup targets, but not their backups", NULL,
	 cmd_backup_target_rm, 1, NO_LIMIT, false},
	{"task inspect", "[OPTIONS] TASK...", "Display detailed information on one or more tasks",
	 OPTIONS(INSPECT_FORMAT), cmd_inspect, 1, NO_LIMIT, false},

	{"builder prune", "[OPTIONS]", "Remove the build cache", builder_prune_options,
	 cmd_builder_prune, 0, 0, false},

	{"image ls", "[OPTIONS] [REPOSITORY[:TAG]]", "List the images on this host, or on nodes",
	 OPTIONS(FILTER_SUCH_AS("dangling=true"), FORMAT, QUIET_IDS_ONLY, NO_TRUNC, IMAGES_OF_NODE),
	 cmd_image_ls, 0, 1, false},
	{"image build", "[OPTIONS] CONTEXT|-", "Build an image from a Dockerfile", build_options,
	 cmd_image_build, 1, 1, false},
	{"image push", "[OPTIONS] IMAGE", "Upload an image to a registry",
	 OPTIONS(QUIET_NO_PROGRESS), cmd_image_push, 1, 1, false},
	{"image save", "[OPTIONS] IMAGE...", "Save one or more images to a tar archive",
	 image_save_options, cmd_image_save, 1, NO_LIMIT, false},
	{"image tag", "IMAGE NAME", "Create a tag for an image", NULL, cmd_image_tag, 2, 2, false},
	{"image history", "[OPTIONS] IMAGE", "Show the history of an image",
	 OPTIONS(FORMAT, QUIET_IDS_ONLY, NO_TRUNC), cmd_image_history, 1, 1, false},
	{"image prune", "[OPTIONS]", "Remove unused images", image_prune_options, cmd_image_prune,
	 0, 0, false},
	{"image pull", "[OPTIONS] IMAGE", "Download an image from a registry",
	 OPTIONS(QUIET_NO_PROGRESS), cmd_image_pull, 1, 1, false},
	{"image load", "[OPTIONS]", "Load images from a tar archive", image_load_options,
	 cmd_image_load, 0, 0, false},
	{"image import", "FILE|- NAME", "Create an image from a tarball of a filesystem", NULL,
	 cmd_image_import, 2, 2, false},
	{"image inspect", "[OPTIONS] IMAGE...",
	 "Display detailed information on one or more images", OPTIONS(INSPECT_FORMAT), cmd_inspect,
	 1, NO_LIMIT, false},
	{"image rm", "[OPTIONS] IMAGE...", "Remove one or more images from this host",
	 OPTIONS({"force", 'f', NULL,
		  "Accepted for compatibility; images in use are never removed"}),
	 cmd_image_rm, 1, NO_LIMIT, false},

	{"ps", "[OPTIONS]", "List the containers on this host",
	 OPTIONS({"all", 'a', NULL, "Show all containers (default shows just running)"}, FILTER,
		 FORMAT, QUIET_IDS_ONLY, NO_TRUNC),
	 cmd_ps, 0, 0, false},
	{"inspect", "[OPTIONS] NAME|ID...", "Display detailed information on objects of any type",
	 OPTIONS(INSPECT_FORMAT,
		 {"type", 0, "TYPE", "Only look for this type, such as task or container"}),
	 cmd_inspect, 1, NO_LIMIT, false},
	{"exec", "[OPTIONS] TASK COMMAND [ARG...]",
	 "Execute a command in a running task, on any node", exec_options, cmd_exec, 2, NO_LIMIT,
	 true},
	{"cp", "[OPTIONS] [TASK:]SRC_PATH [TASK:]DEST_PATH",
	 "Copy files between a task and this host (use - to stream a tar archive)",
	 OPTIONS({"archive", 'a', NULL, "Preserve owner and group (requires root)"},
		 {"follow-link", 'L', NULL, "Follow a symbolic link in the source path"}),
	 cmd_cp, 2, 2, false},
	{"port-forward", "[OPTIONS] TASK [[ADDRESS:]LOCAL:]PORT...",
	 "Forward local ports to a task until interrupted", port_forward_options, cmd_port_forward,
	 2, 64, false},
	{"top", "[OPTIONS] [SERVICE|STACK|NODE|TASK...]",
	 "Show CPU, memory and network usage of tasks, now or in the past",
	 OPTIONS({"since", 0, "TIME", "Draw the services' history from this time on, such as 12h"},
		 {"until", 0, "TIME", "End the history at this time"},
		 {"routes", 0, NULL, "Draw the history of routes"},
		 {"nodes", 0, NULL, "Draw the history of nodes"},
		 {"no-stream", 0, NULL,
		  "Print the table once and exit (the default when output is not a terminal)"},
		 {"interval", 0, "DURATION", "Time between updates (default 2s)"},
		 {"sort", 0, "ORDER", "Sort by cpu (default), memory, net or name"}, FILTER, FORMAT,
		 QUIET_IDS_ONLY, NO_TRUNC),
	 cmd_top, 0, NO_LIMIT, false},

	{"http ls", "[OPTIONS] [STACK]",
	 "List the routes, where they answer, and their certificates", OPTIONS(FORMAT), cmd_http_ls,
	 0, 1, false},
	{"http logs", "[OPTIONS] [HOST]", "Show the requests that the nodes have received",
	 OPTIONS(FORMAT, {"follow", 'f', NULL, "Keep showing new requests"},
		 {"since", 0, "TIME", "Begin at this time, such as 10m or 2026-01-31T08:00"},
		 {"until", 0, "TIME", "End at this time"},
		 {"status", 0, "STATUS",
		  "Only these statuses, such as 404 or 5xx (can be repeated)"},
		 {"min-duration", 0, "DURATION", "Only requests that took at least this long"},
		 {"path", 0, "PATH", "Only requests whose path begins with this"},
		 {"id", 0, "ID", "Only the request with this ID, or its beginning"},
		 {"tail", 'n', "N",
		  "Show the last N requests, or \"all\" (default 100, or all with --since)"}),
	 cmd_http_logs, 0, 1, false},
	{"http maintenance on", "[OPTIONS] SERVICE", "Show a service's visitors a maintenance page",
	 OPTIONS({"message", 0, "TEXT", "Put this text on the page"},
		 {"allow", 0, "RANGE", "Let this address or range reach the service (repeatable)"},
		 {"timeout", 0, "DURATION",
		  "Stop waiting for the nodes after this time (default 30s)"}),
	 cmd_http_maintenance_on, 1, 1, false},
	{"http maintenance off", "[OPTIONS] SERVICE", "Let visitors reach a service again",
	 OPTIONS({"timeout", 0, "DURATION",
		  "Stop waiting for the nodes after this time (default 30s)"}),
	 cmd_http_maintenance_off, 1, 1, false},
	{"http ca", "", "Print the internal CA's certificate, for clients to trust", NULL,
	 cmd_http_ca, 0, 0, false},
	{"net check", "[OPTIONS] [SERVICE...]", "Probe the published ports on every node",
	 OPTIONS({"all", 'a', NULL, "Show every probe, including successful ones"}, FORMAT),
	 cmd_net_check, 0, NO_LIMIT, false},
	{"rebalance", "[OPTIONS] [SERVICE]", "Spread tasks evenly over the nodes again",
	 OPTIONS({"dry-run", 0, NULL, "Only show which tasks would move"}, DETACH, WAIT, TIMEOUT),
	 cmd_rebalance, 0, 1, false},
	{"dashboard", "[OPTIONS]", "Serve a live view of the cluster to your browser",
	 dashboard_options, cmd_dashboard, 0, 0, false},
	{"status", "", "List problems, and exit with status 1 if any is more than a notice",
	 OPTIONS(FORMAT), cmd_status, 0, 0, false},
	{"explain", "TASK|SERVICE|NODE|STACK|VOLUME|TARGET|cluster",
	 "Explain the state and the problems of a task, service, node or other object", NULL,
	 cmd_explain, 1, 1, false},
	{"events", "[OPTIONS]", "Stream cluster events", events_options, cmd_events, 0, 0, false},
	{"audit", "[OPTIONS]", "Show what operators have done", audit_options, cmd_audit, 0, 0,
	 false},
	{"info", "[OPTIONS]", "Show information about this node and its cluster",
	 OPTIONS(INSPECT_FORMAT), cmd_info, 0, 0, false},

	{"operator create", "[OPTIONS] NAME",
	 "Create a context (a credentials file) for a remote user", operator_create_options,
	 cmd_operator_create, 1, 1, false},
	{"operator renew", "[OPTIONS] NAME", "Issue a new context with an operator's rights",
	 operator_renew_options, cmd_operator_create, 1, 1, false},
	{"operator ls", "[OPTIONS]", "List the operators (remote users) with valid contexts",
	 LS_OPTIONS, cmd_object_ls, 0, 0, false},
	{"operator rm", "OPERATOR...", "Revoke an operator's context", NULL, cmd_object_rm, 1,
	 NO_LIMIT, false},
	{"context connect", "[OPTIONS] [USER@]HOST",
	 "Save a manager's ssh login, and find or create its cluster's context",
	 OPTIONS(SSH_COMMAND), cmd_context_connect, 1, 1, false},
	{"context create", "[OPTIONS] NAME [USER@]HOST...",
	 "Create a context that reaches managers over ssh", OPTIONS(SSH_COMMAND),
	 cmd_context_create, 2, 17, false},
	{"context import", "[OPTIONS] FILE|-", "Import a context file", context_import_options,
	 cmd_context_import, 1, 1, false},
	{"context ls", "", "List contexts", NULL, cmd_context_ls, 0, 0, false},
	{"context use", "CONTEXT", "Set the current context (\"default\" is this host)", NULL,
	 cmd_context_use, 1, 1, false},
	{"context show", "", "Print the name of the current context", NULL, cmd_context_show, 0, 0,
	 false},
	{"context rm", "CONTEXT...", "Remove one or more contexts", NULL, cmd_context_rm, 1,
	 NO_LIMIT, false},

	{"dial-stdio", "[OPTIONS] manager|agent|docker",
	 "Relay standard input and output to a daemon (used over ssh)",
	 OPTIONS({"check", 0, NULL, "Only check that the daemon listens"}), cmd_dial_stdio, 1, 1,
	 false},
	{"manual", "", "Print the manual page", NULL, cmd_man_page, 0, 0, false},
	{"completion", "bash|zsh|fish", "Print a completion script", NULL, cmd_completion, 1, 1,
	 false},
	{"version", "[OPTIONS]", "Print the version", OPTIONS(INSPECT_FORMAT), cmd_version, 0, 0,
	 false},
	{0},
};
