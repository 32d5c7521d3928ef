/* `stack data`: the managers say what there is, and the nodes how large it is. */
#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/cmd/volume_data.h"
#include "cli/output/human.h"
#include "cli/output/table.h"
#include "cli/output/terminal.h"
#include "cli/output/two_sets.h"
#include "cli/project/project.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <unistd.h>

static json_t *format_size(uint64_t n_bytes, bool is_partial)
{
	char text[32];

	return json_sprintf("%s%s", is_partial ? "over " : "", human_size(n_bytes, text));
}

static json_t *describe_size(struct cli *cli, const Pb__DataItem *item, const Pb__UsageReply *usage)
{
	for (size_t i = 0; i < usage->n_nodes; i++) {
		const Pb__VolumeUsage *u = volume_find_usage(usage->nodes[i], item->name);
		sw_automsg Pb__PathFacts *path = NULL;

		if (usage->nodes[i]->node_id != item->node_id || *usage->nodes[i]->error != 0)
			continue;
		if (u != NULL)
			return format_size(u->n_bytes, u->is_partly_measured);
		if (tie_is_host_path(item->name) &&
		    (path = project_examine_path(cli->client, item->node_id, item->name,
						 &(struct sw_error){0})) != NULL)
			return format_size(path->n_bytes, path->is_partly_measured);
	}
	return json_string("?");
}

static json_t *make_row(const Pb__DataItem *item, json_t *owned_size)
{
	sw_autofree char *name = member_display_name(item->name);
	sw_auto(sw_buf) struct sw_buf users = SW_BUF_INIT(1 << 20);
	json_t *backup =
		item->backup_ms != 0
			? json_sprintf("%s ago%s", age_text(sw_wall_ms() - item->backup_ms).text,
				       item->backup_is_incomplete ? ", incomplete" : "")
			: json_string("never");

	for (size_t i = 0; i < item->n_users; i++)
		sw_buf_addf(&users, "%s%s", i > 0 ? ", " : "", item->users[i]);
	json_t *pause = item->expected_pause_ms != 0
				? json_sprintf("%.2f s", (double)item->expected_pause_ms / 1000)
				: json_string("");

	return json_pack("{so, ss, ss, ss, so, ss, ss, so, ss, ss, ss}", "ExpectedPause", pause,
			 "Name", name, "Kind", item->kind, "Node", item->node, "Size", owned_size,
			 "UsedBy", sw_buf_str(&users), "Standby", item->standby, "LastBackup",
			 backup, "Risk", item->is_on_one_disk ? "one disk" : "", "Leftover",
			 item->leftover != NULL ? item->leftover->reason : "", "RemoveCommand",
			 item->leftover != NULL ? item->leftover->remove_command : "");
}

static void print_ways_back(FILE *f, const Pb__DataListReply *list)
{
	sw_autostrv char **commands = NULL;
	bool has_kept_data = false, has_single_pieces = false;

	for (size_t i = 0; i < list->n_items; i++) {
		const Pb__Leftover *l = list->items[i]->leftover;

		if (l == NULL || *l->original == 0)
			continue;
		if (!has_kept_data)
			fputs("Kept data may have writes that exist nowhere else.\n", f);
		has_kept_data = true;
		has_single_pieces |= *l->undo_command == 0;
		if (*l->undo_command == 0 || sw_strv_has(commands, l->undo_command))
			continue;
		commands = sw_strv_add(commands, l->undo_command);
		fprintf(f,
			"To put back all that d%" PRIu64
			" replaced, and set later writes aside: %s\n",
			l->change, l->undo_command);
	}
	if (has_single_pieces)
		fputs("What no undo returns can be put back alone, with \"swarmctl volume adopt "
		      "VOLUME --from KEPT\". It may then not match the other data.\n",
		      f);
}

/* `rows` are those of the list's items, in the same order. */
static int print_leftovers(FILE *f, const Pb__DataListReply *list, const json_t *rows,
			   struct sw_error *err)
{
	static const char format[] =
		"table {{.Name}}\t{{.Size}}\t{{.Since}}\t{{.Reason}}\t{{.ToDeleteIt}}";
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 22);
	sw_autojson json_t *leftovers = json_array();

	for (size_t i = 0; i < list->n_items; i++) {
		const Pb__Leftover *l = list->items[i]->leftover;
		const json_t *row = json_array_get(rows, i);

		if (l == NULL || row == NULL)
			continue;
		json_array_append_new(
			leftovers,
			json_pack("{sO, sO, so, ss, ss}", "Name", json_object_get(row, "Name"),
				  "Size", json_object_get(row, "Size"), "Since",
				  json_sprintf("%.16s UTC", utc_text(l->since_ms).text), "Reason",
				  l->reason, "ToDeleteIt", l->remove_command));
	}
	if (json_array_size(leftovers) == 0)
		return 0;
	if (table_render_whole(leftovers, format, terminal_width_of(f), &text, err) != 0)
		return err->code;
	fprintf(f, "\nNo service uses the following data. It stays until you delete it.\n%s",
		sw_buf_str(&text));
	print_ways_back(f, list);
	return 0;
}

/* The project's volumes are frozen together, so the one that comes nearest to its limit matters. */
static void print_expected_pause(FILE *f, const Pb__DataListReply *list)
{
	const Pb__DataItem *worst = NULL;

	for (size_t i = 0; i < list->n_items; i++) {
		const Pb__DataItem *item = list->items[i];

		if (item->expected_pause_ms == 0 || item->leftover != NULL)
			continue;
		if (worst == NULL || item->expected_pause_ms * worst->max_pause_ms >
					     worst->expected_pause_ms * item->max_pause_ms)
			worst = item;
	}
	if (worst == NULL)
		return;
	sw_autofree char *name = member_display_name(worst->name);

	fprintf(f,
		"\nThe next copy is expected to pause the tasks of %s for %.2f s. The limit, "
		"x-max-pause, is %g s.\n",
		name, (double)worst->expected_pause_ms / 1000, (double)worst->max_pause_ms / 1000);
}

/* A script that reads the table gets nothing else on standard output. */
static int print_remarks(struct cli *cli, const Pb__DataListReply *list, const json_t *rows,
			 struct sw_error *err)
{
	FILE *f = isatty(STDOUT_FILENO) ? stdout : stderr;

	fflush(stdout);
	print_expected_pause(f, list);
	if (print_leftovers(f, list, rows, err) != 0)
		return err->code;
	for (size_t i = 0; i < list->n_two_sets; i++) {
		const Pb__TwoSets *sets = list->two_sets[i];

		fputc('\n', f);
		two_sets_print(cli->client, f, sets, SETS_AFTER_DEPLOY);
		choices_print(f, "", sets->choices, sets->n_choices);
	}
	return 0;
}

int cmd_stack_data(struct cli *cli, struct sw_error *err)
{
	Pb__DataListRequest request = PB__DATA_LIST_REQUEST__INIT;
	sw_automsg Pb__VolumesRequest *measure = msg_new(&pb__volumes_request__descriptor);
	sw_automsg Pb__DataListReply *list = NULL;
	sw_automsg Pb__UsageReply *usage = NULL;
	sw_autojson json_t *rows = json_array();
	int rc;

	request.stack = cli->args[0];
	if ((rc = cli_call_rpc(cli, METHOD_DataList, &request.base, &list, err)) != 0)
		return rc;
	for (size_t i = 0; i < list->n_items; i++)
		msg_add_str(&measure->measure, &measure->n_measure, list->items[i]->name);
	if ((rc = cli_call_rpc(cli, METHOD_Volumes, &measure->base, &usage, err)) != 0)
		return rc;
	for (size_t i = 0; i < list->n_items; i++)
		json_array_append_new(
			rows, make_row(list->items[i], describe_size(cli, list->items[i], usage)));
	rc = cli_print_rows(cli, rows,
			    "table {{.Name}}\t{{.Kind}}\t{{.Node}}\t{{.Size}}\t{{.UsedBy}}\t"
			    "{{.Standby}}\t{{.LastBackup}}\t{{.Risk}}",
			    NULL, err);
	if (rc != 0 || cli_option_value(cli, "format") != NULL)
		return rc;
	return print_remarks(cli, list, rows, err);
}
