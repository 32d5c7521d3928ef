/** The options of `up`, `down` and `compose`, and those that they share with other commands. */
#pragma once

#include "cli/client/cli.h"

/* Columns: name, letter, placeholder, help. */
#define FORMAT                                                                                    \
	{                                                                                         \
		"format", 0, "FORMAT", "Format output as a table, as json, or with a Go template" \
	}
#define QUIET_IDS_ONLY                                 \
	{                                              \
		"quiet", 'q', NULL, "Only display IDs" \
	}
#define QUIET_NO_PROGRESS                                      \
	{                                                      \
		"quiet", 'q', NULL, "Suppress progress output" \
	}
#define NO_TRUNC                                              \
	{                                                     \
		"no-trunc", 0, NULL, "Do not truncate output" \
	}
#define PURGE                                                                                  \
	{                                                                                      \
		"purge", 0, NULL, "Destroy the data at once, instead of keeping it for a week" \
	}
#define TIMEOUT                                                                        \
	{                                                                              \
		"timeout", 0, "DURATION", "Stop waiting after this time (default 10m)" \
	}
#define PLAN_FORMAT                                                               \
	{                                                                         \
		"format", 0, "FORMAT", "Print the plan as text (default) or json" \
	}
#define SHOW_ENV                                                                           \
	{                                                                                  \
		"show-env", 0, NULL, "In a plan, show the values of environment variables" \
	}
#define BESIDE_DOCKER                                                                        \
	{                                                                                    \
		"beside-docker", 0, NULL,                                                    \
			"Start a new project even if Docker runs one of that name on a node" \
	}
#define CARRY                                                                                 \
	{                                                                                     \
		"carry", 0, "OLD[=NEW]",                                                      \
			"Copy this data to what takes its place, or to NEW (can be repeated)" \
	}
#define REFUSE_RISKS                                                                               \
	{                                                                                          \
		"refuse-risks", 0, NULL, "Exit with 7 at a risk, without a prompt, also in a plan" \
	}
#define NO_BACKUP                                                                                  \
	{                                                                                          \
		"no-backup", 0, NULL, "Deploy without the backup that \"before: deploy\" asks for" \
	}
/* Options for the relative paths that containers write to. */
#define WRITABLE_SOURCE_OPTIONS                                                                    \
	CARRY,                                                                                     \
		{"carry-data", 0, NULL,                                                            \
		 "Where a mount gets another source, copy the old one's files to it"},             \
		{"prune-files", 0, NULL,                                                           \
		 "Remove files that the project no longer has, even where containers have "        \
		 "written"},                                                                       \
	{                                                                                          \
		"reset", 0, "PATH",                                                                \
			"Start a relative path over from the project, and keep what it held (can " \
			"be repeated)"                                                             \
	}

extern const struct cli_option up_options[], down_options[];
extern const struct cli_option compose_attach_options[];
extern const struct cli_option compose_build_options[];
extern const struct cli_option compose_config_options[];
extern const struct cli_option compose_cp_options[], compose_create_options[];
extern const struct cli_option compose_events_options[];
extern const struct cli_option compose_exec_options[];
extern const struct cli_option compose_images_options[];
extern const struct cli_option compose_kill_options[];
extern const struct cli_option compose_logs_options[];
extern const struct cli_option compose_ls_options[];
extern const struct cli_option compose_port_options[];
extern const struct cli_option compose_ps_options[];
extern const struct cli_option compose_pull_options[];
extern const struct cli_option compose_push_options[];
extern const struct cli_option compose_restart_options[];
extern const struct cli_option compose_rm_options[];
extern const struct cli_option compose_run_options[];
extern const struct cli_option compose_scale_options[];
extern const struct cli_option compose_start_options[];
extern const struct cli_option compose_stats_options[];
extern const struct cli_option compose_stop_options[];
extern const struct cli_option compose_version_options[];
extern const struct cli_option compose_wait_options[];
