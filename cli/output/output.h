/**
 * Helpers for command handlers: iterating over arguments, fetching objects, and printing them
 * according to --format and --filter.
 */
#pragma once

#include "cli/client/cli.h"
#include "proto/condition/service.h"

#include <jansson.h>

/** Handles the command's i-th positional argument. */
typedef int cli_arg_fn(struct cli *cli, size_t i, void *ctx, struct sw_error *err);
/**
 * Calls `handle_arg` for each argument, even after a failure. Returns the last error, and prints
 * any earlier ones.
 */
int cli_for_each_arg(struct cli *cli, cli_arg_fn *handle_arg, void *ctx,
		     struct sw_error *err) SW_MUST_CHECK;
/** The same for `n` items that are not the arguments, and that `ctx` therefore has. */
int cli_for_each(struct cli *cli, size_t n, cli_arg_fn *handle_arg, void *ctx,
		 struct sw_error *err) SW_MUST_CHECK;
/**
 * Like cli_for_each_arg, but in two rounds: it calls `begin` for every argument, and then `await`
 * for every argument. The operations that `begin` starts therefore run in parallel.
 */
int cli_for_each_arg_in_parallel(struct cli *cli, cli_arg_fn *begin, cli_arg_fn *await, void *ctx,
				 struct sw_error *err) SW_MUST_CHECK;
/** Formats an ID for display: its first 12 characters, unless --no-trunc is given. */
char *cli_format_id(const struct cli *cli, uint64_t id, char out[16]);
/**
 * Like cli_format_id, except that --quiet also selects the full ID. This is how Docker prints the
 * IDs of nodes, tasks, secrets and configs.
 */
char *cli_format_id_untruncated_if_quiet(const struct cli *cli, uint64_t id, char out[16]);
/** Removes the rows that --filter does not select. */
int cli_filter_rows(struct cli *cli, json_t *rows, struct sw_error *err) SW_MUST_CHECK;
/** Asks as Docker's commands do, and is otherwise like question_confirm. */
int cli_confirm(struct cli *cli, const char *text, const char *outcome,
		struct sw_error *err) SW_MUST_CHECK;
/**
 * Applies --filter (cli/output/filter.h), and prints the remaining rows according to --format and -q.
 * `default_format` applies if --format is not given, and `headers` overrides the column headers
 * (see table_render).
 */
int cli_print_rows(struct cli *cli, json_t *rows, const char *default_format,
		   const char *const *headers, struct sw_error *err) SW_MUST_CHECK;
/**
 * The last step of cli_print_rows, for a command that reads --filter and -q in its own way. `format`
 * is NULL unless an option has chosen one. On a terminal, the default table is fitted to the screen.
 */
int cli_print_table(const struct cli *cli, const json_t *rows, const char *format,
		    const char *default_format, const char *const *headers,
		    struct sw_error *err) SW_MUST_CHECK;
/** Whether standard output is a terminal, and neither --format nor -q says what to print. */
bool cli_prints_for_person(const struct cli *cli);
/** Applies --ansi, --no-ansi and --no-color to the rest of this invocation. */
void cli_choose_colors(const struct cli *cli);
/** Whether --format is given and is a template rather than "json". */
bool cli_has_format_template(const struct cli *cli);
/** Prints objects for `inspect`: as JSON, or according to --format. */
int cli_print_inspect_output(struct cli *cli, const json_t *objects,
			     struct sw_error *err) SW_MUST_CHECK;
/** Converts labels to a JSON object. */
json_t *cli_labels_to_json(Pb__KeyValue *const *kv, size_t n);
/**
 * Formats ports, as in "*:80->8080/tcp, …". If `t` is NULL, lists the ports that are published on
 * every node. Otherwise lists those that the task `t` publishes on its own node (host mode).
 */
char *cli_format_ports(Pb__PortConfig *const *ports, size_t n, const Pb__Task *t);
/** Judges the service by those of the tasks that are its own. The result borrows them. */
struct condition cli_judge_service(const Pb__Service *s, const struct object_list *tasks);
/** Prints tasks for `service ps`, `stack ps` and `node ps`. */
int cli_print_tasks(struct cli *cli, const struct object_list *tasks,
		    struct sw_error *err) SW_MUST_CHECK;
/** Sorts the services by name, and prints them as `service ls` does. */
int cli_print_services(struct cli *cli, const struct object_list *services,
		       struct sw_error *err) SW_MUST_CHECK;
/** Generates a name from the image's name and a random suffix. The caller frees the result. */
char *cli_generate_name(const char *image);
