/*
 * `top`: shows the CPU, memory and network usage of tasks. CPU usage is calculated from two
 * successive readings of each node's counters.
 */
#include "cli/cmd.h"

#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/human.h"
#include "proto/msg.h"

#include <stdio.h>
#include <unistd.h>

enum { FIRST_INTERVAL_MS = 1000 }; /* the time between the first two readings */

struct row {
	const Pb__NodeUsage *node;
	const Pb__TaskUsage *task;
	double cpu_percent; /* 100 = one whole processor; negative if not known yet */
};

static const Pb__TaskUsage *find_task_usage(const Pb__UsageReply *r, uint64_t task_id,
					    uint64_t node_id, uint64_t *ret_time_ns)
{
	for (size_t i = 0; i < r->n_nodes; i++) {
		*ret_time_ns = r->nodes[i]->time_ns;
		for (size_t k = 0; r->nodes[i]->node_id == node_id && k < r->nodes[i]->n_tasks; k++)
			if (r->nodes[i]->tasks[k]->task_id == task_id)
				return r->nodes[i]->tasks[k];
	}
	return NULL;
}

static double cpu_percent(const Pb__UsageReply *before, const Pb__NodeUsage *n,
			  const Pb__TaskUsage *t)
{
	uint64_t old_time_ns = 0;
	const Pb__TaskUsage *old = find_task_usage(before, t->task_id, n->node_id, &old_time_ns);

	if (old == NULL || n->time_ns <= old_time_ns || t->cpu_ns < old->cpu_ns)
		return -1;
	return 100.0 * (double)(t->cpu_ns - old->cpu_ns) / (double)(n->time_ns - old_time_ns);
}

/* `ref` may be the name of a task, service, stack or node, or a prefix of a task's ID. */
static bool matches_task(const char *ref, const Pb__NodeUsage *n, const Pb__TaskUsage *t)
{
	const char *rest = sw_skip_prefix(t->name, ref);

	return sw_streq(n->node, ref) || sw_streq(t->name, ref) ||
	       sw_skip_prefix(sw_id(t->task_id).s, ref) != NULL ||
	       (rest != NULL && (*rest == '_' || rest == strchr(t->name, '.')));
}

static bool is_selected(const struct cli *cli, const Pb__NodeUsage *n, const Pb__TaskUsage *t)
{
	for (size_t i = 0; i < cli->n_args; i++)
		if (matches_task(cli->args[i], n, t))
			return true;
	return cli->n_args == 0;
}

static int check_ref_exists(const char *ref, const Pb__UsageReply *r, struct sw_error *err)
{
	for (size_t i = 0; i < r->n_nodes; i++) {
		const Pb__NodeUsage *n = r->nodes[i];

		/* If a node did not answer, a matching task may be running there. */
		if (sw_streq(n->node, ref) || *n->error != 0)
			return 0;
		for (size_t k = 0; k < n->n_tasks; k++)
			if (matches_task(ref, n, n->tasks[k]))
				return 0;
	}
	return sw_fail(err, SW_ENOTFOUND,
		       "no running task matches \"%s\": expected a service, stack, node or task. "
		       "To list a container's processes, use swarmctl exec CONTAINER ps",
		       ref);
}

/* ---- sorting ---- */

static double sort_key(const struct row *r, const char *order)
{
	if (sw_streq(order, "memory"))
		return (double)r->task->memory;
	if (sw_streq(order, "net"))
		return (double)(r->task->received + r->task->sent);
	return r->cpu_percent;
}

static int compare_rows(const void *a, const void *b, void *arg)
{
	const struct row *x = a, *y = b;
	const char *order = arg;
	double key_x = sort_key(x, order), key_y = sort_key(y, order);

	if (!sw_streq(order, "name") && (key_x < key_y || key_y < key_x))
		return key_x < key_y ? 1 : -1;
	return human_compare(x->task->name, y->task->name);
}

/* ---- printing ---- */

static json_t *row_to_json(const struct cli *cli, const struct row *r)
{
	uint64_t limit = r->task->memory_limit != 0 ? r->task->memory_limit : r->node->memory;
	char id[16], used[32], limit_text[32], received[32], sent[32];
	sw_autofree char *cpu =
		r->cpu_percent < 0 ? sw_strdup("--") : sw_asprintf("%.2f%%", r->cpu_percent);
	sw_autofree char *memory = sw_asprintf("%s / %s", human_memory(r->task->memory, used),
					       human_memory(limit, limit_text));
	sw_autofree char *memory_percent = sw_asprintf(
		"%.2f%%", limit != 0 ? 100.0 * (double)r->task->memory / (double)limit : 0.0);
	sw_autofree char *net =
		r->task->own_network
			? sw_asprintf("%s / %s", human_size(r->task->received, received),
				      human_size(r->task->sent, sent))
			: sw_strdup("host network");

	return json_pack("{sssssssssssssssi}", "ID", cmd_format_id(cli, r->task->task_id, id),
			 "Name", r->task->name, "Node", r->node->node, "CPUPerc", cpu, "MemUsage",
			 memory, "MemPerc", memory_percent, "NetIO", net, "PIDs",
			 (int)r->task->processes);
}

static int print_usage_table(struct cli *cli, const Pb__UsageReply *before,
			     const Pb__UsageReply *after, struct sw_error *err)
{
	static const char *const headers[] = {"CPUPerc",     "CPU %",        "MemUsage",
					      "MEM / LIMIT", "MemPerc",      "MEM %",
					      "NetIO",       "NET IN / OUT", NULL};
	const char *order = cli_get(cli, "sort") != NULL ? cli_get(cli, "sort") : "cpu";
	sw_autofree struct row *rows = NULL;
	sw_autojson json_t *json_rows = json_array();
	size_t n = 0, cap = 0;
	int rc;

	for (size_t i = 0; i < after->n_nodes; i++) {
		const Pb__NodeUsage *node = after->nodes[i];

		if (*node->error != 0)
			fprintf(stderr, "node %s %s\n", node->node, node->error);
		for (size_t k = 0; k < node->n_tasks; k++) {
			if (!is_selected(cli, node, node->tasks[k]))
				continue;
			sw_grow(rows, cap, n + 1);
			rows[n++] = (struct row){node, node->tasks[k],
						 cpu_percent(before, node, node->tasks[k])};
		}
	}
	if (n > 0)
		qsort_r(rows, n, sizeof *rows, compare_rows, (void *)order);
	for (size_t i = 0; i < n; i++)
		json_array_append_new(json_rows, row_to_json(cli, &rows[i]));
	rc = cmd_print_rows(cli, json_rows,
			    "table {{.Name}}\t{{.Node}}\t{{.CPUPerc}}\t{{.MemUsage}}\t{{.MemPerc}}"
			    "\t{{.NetIO}}\t{{.PIDs}}",
			    headers, err);
	fflush(stdout);
	return rc;
}

/* ---- the command line ---- */

static int parse_top_options(const struct cli *cli, int64_t *ret_interval_ms, struct sw_error *err)
{
	static const char *const orders[] = {"cpu", "memory", "net", "name"};
	const char *order = cli_get(cli, "sort"), *interval = cli_get(cli, "interval");
	int64_t interval_ns = 2000000000; /* the default: 2 s */
	bool is_valid_order = order == NULL;

	for (size_t i = 0; order != NULL && i < SW_COUNT(orders); i++)
		is_valid_order |= sw_streq(order, orders[i]);
	if (!is_valid_order)
		return sw_fail(err, SW_EINVAL,
			       "--sort: expected cpu, memory, net or name, not \"%s\"", order);
	if (interval != NULL && (!unit_parse_duration(interval, &interval_ns) ||
				 interval_ns < 100000000 || interval_ns > 3600 * 1000000000LL))
		return sw_fail(err, SW_EINVAL,
			       "--interval: expected a duration between 100ms and 1h, not \"%s\"",
			       interval);
	*ret_interval_ms = interval_ns / 1000000;
	return 0;
}

int cmd_top(struct cli *cli, struct sw_error *err)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;
	Pb__UsageReply *before = NULL, *after = NULL;
	struct client *c;
	int64_t interval_ms = 0;
	bool live = !cli_flag(cli, "no-stream") && isatty(STDOUT_FILENO);
	int rc = parse_top_options(cli, &interval_ms, err);

	if (rc == 0)
		rc = cli_client(cli, &c, err);
	if (rc == 0)
		rc = client_call(c, METHOD_Usage, &request.base, &before, err);
	for (size_t i = 0; rc == 0 && i < cli->n_args; i++)
		rc = check_ref_exists(cli->args[i], before, err);
	for (useconds_t ms = FIRST_INTERVAL_MS; rc == 0; ms = (useconds_t)interval_ms) {
		usleep(ms * 1000); /* usage is measured over this interval */
		rc = client_call(c, METHOD_Usage, &request.base, &after, err);
		if (rc != 0)
			break;
		if (live)
			printf("\033[H\033[J"); /* clears the screen */
		rc = print_usage_table(cli, before, after, err);
		msg_free(&before->base);
		before = take_ptr(&after);
		if (!live)
			break;
	}
	msg_free(before != NULL ? &before->base : NULL);
	return rc;
}
