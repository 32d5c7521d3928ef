/*
 * Prints the task table of `service ps`, `stack ps` and `node ps`. Each replica's tasks are listed
 * newest first.
 */
#include "cli/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/human.h"
#include "proto/image_name.h"
#include "proto/task_state.h"

#include <ctype.h>

enum {
	SHORT_ERROR_BYTES = 30,
	MAX_ERROR_BYTES = 480, /* the limit with --no-trunc */
};

static char *task_name(const Pb__Task *t, const Pb__Service *s)
{
	const char *name = s != NULL ? s->spec->name : "?";

	return t->slot != 0 ? sw_asprintf("%s.%u", name, t->slot)
			    : sw_asprintf("%s.%s", name, sw_id(t->node_id).s);
}

struct named_task {
	const Pb__Task *task;
	char *name;
};

static int by_name_then_age(const void *a, const void *b)
{
	const struct named_task *x = a, *y = b;
	int order = human_compare(x->name, y->name);

	if (order != 0)
		return order;
	return (x->task->created_ms < y->task->created_ms) -
	       (x->task->created_ms > y->task->created_ms);
}

static char *capitalize(const char *s)
{
	char *copy = sw_strdup(s);

	copy[0] = (char)toupper((unsigned char)copy[0]);
	return copy;
}

static char *image_text(const struct cli *cli, const Pb__Revision *r)
{
	const Pb__ContainerSpec *c = r != NULL && r->task != NULL ? r->task->container : NULL;

	if (c == NULL)
		return sw_strdup("");
	return cli_flag(cli, "no-trunc") ? sw_strdup(c->image) : image_without_digest(c->image);
}

/*
 * Returns the task's message, quoted, for the ERROR column. Returns "" if the task has shut down,
 * or is running and is meant to keep running. However, the message is always shown for a task that
 * has a health status or is waiting to restart.
 */
static char *error_text(const struct cli *cli, const Pb__Task *t)
{
	bool show = t->message[0] != 0 && (t->down || t->health != PB__TASK_HEALTH__HEALTH_NONE ||
					   ((t->state != PB__TASK_STATE__TASK_RUNNING ||
					     t->desired > PB__TASK_STATE__TASK_RUNNING) &&
					    t->state != PB__TASK_STATE__TASK_SHUTDOWN));
	bool truncated = strlen(t->message) > SHORT_ERROR_BYTES && !cli_flag(cli, "no-trunc");
	int len = (int)strnlen(t->message, truncated ? SHORT_ERROR_BYTES - 1 : MAX_ERROR_BYTES);

	if (!show)
		return sw_strdup("");
	while (len > 0 && (t->message[len] & 0xc0) == 0x80) /* inside a UTF-8 character */
		len--;
	return sw_asprintf("\"%.*s%s\"", len, t->message, truncated ? "…" : "");
}

static const char *health_text(const Pb__Task *t)
{
	static const char *const names[] = {"", "starting", "healthy", "unhealthy"};

	return task_is_dead(t) ? "" : names[(unsigned)t->health % SW_COUNT(names)];
}

/* Returns text such as "Running 3 minutes ago (healthy)". */
static char *state_text(const Pb__Task *t)
{
	sw_autofree char *state =
		capitalize(t->down ? "restarting" : task_state_of(t->state)->name);
	const char *health = health_text(t);
	int64_t since_ms = t->state_ms != 0 ? t->state_ms : t->created_ms;
	char ago[48];

	return sw_asprintf("%s %s%s%s%s", state, human_ago(since_ms, sw_wall_ms(), ago),
			   health[0] != 0 ? " (" : "", health, health[0] != 0 ? ")" : "");
}

/*
 * If `is_older` is set, the row is indented to show that the task in the row above replaced this
 * one.
 */
static json_t *task_row(const struct cli *cli, const struct named_task *named, bool is_older,
			const Pb__Revision *r, const Pb__Node *n)
{
	char id[16];
	sw_autofree char *name = sw_asprintf("%s%s", is_older ? " \\_ " : "", named->name);
	sw_autofree char *desired = capitalize(task_state_of(named->task->desired)->name);
	sw_autofree char *current = state_text(named->task);
	sw_autofree char *error = error_text(cli, named->task);
	struct sw_id_text node_id = sw_id(named->task->node_id);
	const char *node = n != NULL && n->description != NULL && !cli_flag(cli, "no-resolve")
				   ? n->description->hostname
			   : named->task->node_id != 0 ? node_id.s
						       : "";

	sw_autofree char *image = image_text(cli, r);
	sw_autofree char *ports = r != NULL && named->task->state == PB__TASK_STATE__TASK_RUNNING
					  ? cmd_format_ports(r->ports, r->n_ports, named->task)
					  : sw_strdup("");

	return json_pack("{sssssssssssssssssss{ssssss}}", "ID",
			 cmd_format_id_full_if_quiet(cli, named->task->id, id), "Name", name,
			 "Image", image, "Node", node, "DesiredState", desired, "CurrentState",
			 current, "Error", error, "Ports", ports, "Health",
			 health_text(named->task), "FilterOnly", "ID", sw_id(named->task->id).s,
			 "Name", named->name, "Node", node_id.s);
}

int cmd_print_tasks(struct cli *cli, const struct objects *tasks, struct sw_error *err)
{
	sw_auto(objects) struct objects services = {0}, revisions = {0}, nodes = {0};
	struct named_task *sorted = sw_new_n(struct named_task, tasks->n + 1);
	sw_autojson json_t *rows = json_array();
	bool is_table = sw_skip_prefix(cli_get(cli, "format") ?: "table", "table") != NULL;
	size_t n = 0;
	int rc;

	if ((rc = cmd_list(cli, PB__KIND__KIND_SERVICE, &services, err)) == 0 &&
	    (rc = cmd_list(cli, PB__KIND__KIND_REVISION, &revisions, err)) == 0)
		rc = cmd_list(cli, PB__KIND__KIND_NODE, &nodes, err);
	for (size_t i = 0; rc == 0 && i < tasks->n; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks->items[i];

		sorted[n++] = (struct named_task){
			t, task_name(t, cmd_find_by_id(&services, t->service_id))};
	}
	qsort(sorted, n, sizeof *sorted, by_name_then_age);
	for (size_t i = 0; i < n; i++) {
		const Pb__Task *t = sorted[i].task;
		bool is_older = is_table && i > 0 && sw_streq(sorted[i].name, sorted[i - 1].name);

		json_array_append_new(rows, task_row(cli, &sorted[i], is_older,
						     cmd_find_by_id(&revisions, t->revision_id),
						     cmd_find_by_id(&nodes, t->node_id)));
	}
	if (rc == 0)
		rc = cmd_print_rows(cli, rows,
				    "table {{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t"
				    "{{.DesiredState}}\t{{.CurrentState}}\t{{.Error}}\t{{.Ports}}",
				    NULL, err);
	for (size_t i = 0; i < n; i++)
		free(sorted[i].name);
	free(sorted);
	return rc;
}
