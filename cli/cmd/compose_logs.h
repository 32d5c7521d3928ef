/** Prints a project's logs as Compose does (cmd_compose_logs.c). */
#pragma once

#include "base/ordered_map.h"
#include "cli/cmd/compose_view.h"
#include "cli/cmd/logs.h"

struct compose_logs {
	struct log_printer printer;
	const struct compose_view *view; /* its selection is shown, and so are later tasks */
	char *const *keys;               /* the services to show, or NULL for all */
	bool shows_history;              /* also of earlier releases and removed services */
	int64_t since_ms;                /* if not 0, earlier lines are left out */
	uint32_t index;                  /* the only replica to show, or 0 */
	size_t width;                    /* of the widest name so far */
	struct ordered_map counts;       /* task ID -> struct line_count */
	bool is_skipping;
	struct rpc_stream *stream; /* while the logs are followed in the background */
};

/** `l` is zeroed at first, and borrows `keys`. The options no-log-prefix and timestamps apply. */
void compose_logs_init(struct compose_logs *l, struct cli *cli, const struct compose_view *v,
		       char *const *keys);
/** Runs as log_printer_run does, but leaves out what has been printed in the background. */
int compose_logs_print(struct compose_logs *l, struct sw_error *err) SW_MUST_CHECK;
/** Reads the logs without printing them, so that only later lines are printed. */
int compose_logs_skip(struct compose_logs *l, struct sw_error *err) SW_MUST_CHECK;
/** Follows the logs during the client's other calls, until compose_logs_print or compose_logs_fini. */
int compose_logs_follow_in_background(struct compose_logs *l, struct sw_error *err) SW_MUST_CHECK;
void compose_logs_fini(struct compose_logs *l);
