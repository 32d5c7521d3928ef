/*
 * Prints the task table of `service ps`, `stack ps` and `node ps`. Each replica's tasks are listed
 * newest first.
 */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/lookup.h"
#include "cli/output/human.h"
#include "proto/condition/task.h"
#include "proto/container/container_options.h"
#include "proto/container/device_request.h"
#include "proto/image_name.h"

#include <ctype.h>

enum {
	TRUNCATED_ERROR_BYTES = 30,
	MAX_ERROR_BYTES = 480, /* the limit with --no-trunc */
};

struct named_task {
	const Pb__Task *task;
	char *name;
};

static int by_name_then_newest(const void *a, const void *b)
{
	const struct named_task *x = a, *y = b;
	int order = human_compare_names(x->name, y->name);

	if (order != 0)
		return order;
	return task_stands_before(y->task, x->task) - task_stands_before(x->task, y->task);
}

static char *capitalize(const char *s)
{
	char *copy = sw_strdup(s);

	copy[0] = (char)toupper((unsigned char)copy[0]);
	return copy;
}

/*
 * Returns the text for the IMAGE column. `revision` is the version of the service's task spec from
 * which the task was created.
 */
static char *image_text(const struct cli *cli, const Pb__Revision *revision)
{
	const Pb__ContainerSpec *c =
		revision != NULL && revision->task != NULL ? revision->task->container : NULL;

	if (c == NULL)
		return sw_strdup("");
	return cli_flag_is_on(cli, "no-trunc") ? sw_strdup(c->image) : image_display_name(c->image);
}

static bool should_show_message(const Pb__Task *t)
{
	bool is_running_as_intended = t->state == PB__TASK_STATE__TASK_RUNNING &&
				      t->desired <= PB__TASK_STATE__TASK_RUNNING;

	if (task_is_stopped(t))
		return false;
	if (task_is_out_of_service(t) || t->health != PB__TASK_HEALTH__HEALTH_NONE ||
	    task_was_ended_by_reboot(t) || task_notice(t) != NULL || task_closed_port(t) != NULL)
		return true;
	return !is_running_as_intended && t->state != PB__TASK_STATE__TASK_SHUTDOWN;
}

/* Returns what is wrong with the task, or "". The caller frees it. */
static char *describe_trouble(const Pb__Task *t)
{
	const char *message = should_show_message(t) ? t->message : "";

	if (t->killed_after_ms == 0)
		return sw_strdup(message);
	sw_autofree char *kill = sw_asprintf("%skilled after %g s (stop_grace_period)",
					     task_is_up(t) ? "at its last stop, " : "",
					     (double)t->killed_after_ms / 1000);

	if (*message == 0 || task_is_stopped(t))
		return take_ptr(&kill);
	return sw_asprintf("%s; %s", message, kill);
}

/* Returns the text for the ERROR column: the task's message in quotes, or "". */
static char *error_text(const struct cli *cli, const Pb__Task *t)
{
	sw_autofree char *message = describe_trouble(t);
	bool is_truncated =
		strlen(message) > TRUNCATED_ERROR_BYTES && !cli_flag_is_on(cli, "no-trunc");
	int shown_len =
		(int)strnlen(message, is_truncated ? TRUNCATED_ERROR_BYTES - 1 : MAX_ERROR_BYTES);

	if (*message == 0)
		return sw_strdup("");
	/* Don't split a UTF-8 character. */
	while (shown_len > 0 && (message[shown_len] & 0xc0) == 0x80)
		shown_len--;
	return sw_asprintf("\"%.*s%s\"", shown_len, message, is_truncated ? "…" : "");
}

static const char *health_text(const Pb__Task *t)
{
	static const char *const names[] = {"", "starting", "healthy", "unhealthy"};

	return task_has_ended(t) ? "" : names[(unsigned)t->health % SW_COUNT(names)];
}

/* Returns text such as "Running 3 minutes ago (healthy)". */
static char *state_text(const Pb__Task *t)
{
	sw_autofree char *state = capitalize(task_state_name(t));
	const char *health = health_text(t);
	int64_t state_changed_ms = t->state_ms != 0 ? t->state_ms : t->created_ms;
	char ago_text[48];

	return sw_asprintf("%s %s%s%s%s", state,
			   human_time_ago(state_changed_ms, sw_wall_ms(), ago_text),
			   health[0] != 0 ? " (" : "", health, health[0] != 0 ? ")" : "");
}

/*
 * Builds one row of the table. If `was_replaced` is set, the name is indented to show that the task
 * in the row above replaced this one. The fields under "FilterOnly" can be matched by --filter, but
 * are never printed.
 */
static json_t *task_row(const struct cli *cli, const struct named_task *named_task,
			bool was_replaced, const Pb__Revision *revision, const Pb__Node *node)
{
	char id[16], ago[48];
	sw_autofree char *exits =
		task_describe_exits(named_task->task, human_time_ago(named_task->task->last_exit_ms,
								     sw_wall_ms(), ago));
	sw_autofree char *name = sw_asprintf("%s%s", was_replaced ? " \\_ " : "", named_task->name);
	sw_autofree char *desired_state =
		capitalize(task_state_info(named_task->task->desired)->name);
	sw_autofree char *current_state = state_text(named_task->task);
	sw_autofree char *error = error_text(cli, named_task->task);
	struct sw_id_text node_id = sw_id_format(named_task->task->node_id);
	const char *node_text =
		node != NULL && node->description != NULL && !cli_flag_is_on(cli, "no-resolve")
			? node->description->hostname
		: named_task->task->node_id != 0 ? node_id.text
						 : "";

	sw_autofree char *image = image_text(cli, revision);
	sw_autofree char *devices = device_list_of_task(named_task->task);
	sw_autofree char *ports =
		revision != NULL && named_task->task->state == PB__TASK_STATE__TASK_RUNNING
			? cli_format_ports(revision->ports, revision->n_ports, named_task->task)
			: sw_strdup("");

	return json_pack("{sssssssssssssssssssssss{ssssss}}", "ID",
			 cli_format_id_untruncated_if_quiet(cli, named_task->task->id, id), "Name",
			 name, "Image", image, "Node", node_text, "DesiredState", desired_state,
			 "CurrentState", current_state, "Error", error, "Ports", ports, "Health",
			 health_text(named_task->task), "Devices", devices, "Exits", exits,
			 "FilterOnly", "ID", sw_id_format(named_task->task->id).text, "Name",
			 named_task->name, "Node", node_id.text);
}

#define TASK_TABLE                                          \
	"table {{.ID}}\t{{.Name}}\t{{.Image}}\t{{.Node}}\t" \
	"{{.DesiredState}}\t{{.CurrentState}}\t{{.Error}}\t{{.Ports}}"

int cli_print_tasks(struct cli *cli, const struct object_list *tasks, struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0}, revisions = {0}, nodes = {0};
	struct named_task *sorted_tasks = sw_new_n(struct named_task, tasks->n_items + 1);
	sw_autojson json_t *rows = json_array();
	bool is_table = sw_skip_prefix(cli_option_value(cli, "format") ?: "table", "table") != NULL;
	bool has_restarts = false;
	size_t n_tasks = 0;
	struct client *c;
	int rc = cli_get_client(cli, &c, err);

	if (rc == 0)
		rc = lookup_for_tasks(c, PB__KIND__KIND_SERVICE, tasks, &services, err);
	if (rc == 0)
		rc = lookup_for_tasks(c, PB__KIND__KIND_REVISION, tasks, &revisions, err);
	if (rc == 0)
		rc = lookup_for_tasks(c, PB__KIND__KIND_NODE, tasks, &nodes, err);
	for (size_t i = 0; rc == 0 && i < tasks->n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks->items[i];

		has_restarts |= t->restarts > 0;
		sorted_tasks[n_tasks++] = (struct named_task){
			t, task_short_name(t, cli_find_by_id(&services, t->service_id))};
	}
	qsort(sorted_tasks, n_tasks, sizeof *sorted_tasks, by_name_then_newest);
	for (size_t i = 0; i < n_tasks; i++) {
		const Pb__Task *t = sorted_tasks[i].task;
		bool was_replaced = is_table && i > 0 &&
				    sw_streq(sorted_tasks[i].name, sorted_tasks[i - 1].name);

		json_array_append_new(rows, task_row(cli, &sorted_tasks[i], was_replaced,
						     cli_find_by_id(&revisions, t->revision_id),
						     cli_find_by_id(&nodes, t->node_id)));
	}
	if (rc == 0)
		rc = cli_print_rows(cli, rows,
				    has_restarts ? TASK_TABLE "\t{{.Exits}}" : TASK_TABLE, NULL,
				    err);
	for (size_t i = 0; i < n_tasks; i++)
		free(sorted_tasks[i].name);
	free(sorted_tasks);
	return rc;
}
