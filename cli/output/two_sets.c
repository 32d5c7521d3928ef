#include "cli/output/two_sets.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/volume_usage.h"
#include "cli/output/human.h"
#include "cli/output/table.h"
#include "cli/output/terminal.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

struct measurement data_set_measure(struct client *client, const Pb__DataSet *set)
{
	static const struct measurement unknown = {"?", "?"}, nothing = {"empty", "never"};
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *reply = NULL;
	struct measurement m = nothing;
	struct sw_error ignored;
	char size[32];

	if (tie_is_host_path(set->name))
		return unknown;
	if (set->node_id == 0)
		return nothing;
	request.node_id = set->node_id;
	request.measure = (char *[]){set->name};
	request.n_measure = 1;
	if (client_call(client, METHOD_Volumes, &request.base, &reply, &ignored) != 0 ||
	    reply->n_nodes != 1 || *reply->nodes[0]->error != 0)
		return unknown;
	const Pb__VolumeUsage *usage = volume_find_usage(reply->nodes[0], set->name);

	if (usage == NULL)
		return unknown;
	if (usage->written_ms == 0 && !usage->is_partly_measured)
		return nothing;
	snprintf(m.size, sizeof m.size, "%s%s", usage->is_partly_measured ? "over " : "",
		 human_size(usage->n_bytes, size));
	snprintf(m.last_write, sizeof m.last_write, "%s ago",
		 age_text(sw_wall_ms() - usage->written_ms).text);
	return usage->written_ms != 0 ? m : unknown;
}

static void add_row(struct client *client, json_t *rows, const char *role, const Pb__DataSet *set)
{
	if (set == NULL)
		return;
	sw_autofree char *name = member_display_name(set->name);
	const struct measurement m = data_set_measure(client, set);
	const char *image = set->node_id != 0 ? set->image : "";

	json_array_append_new(rows, json_pack("{ss, so?, ss, ss, so?}", "Data", role, "Name",
					      json_string(name), "Size", m.size, "LastWrite",
					      m.last_write, "WrittenBy", json_string(image)));
}

void two_sets_print(struct client *client, FILE *f, const Pb__TwoSets *sets, enum sets_tense tense)
{
	static const char format[] =
		"table {{.Data}}\t{{.Name}}\t{{.Size}}\t{{.LastWrite}}\t{{.WrittenBy}}";
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 16);
	sw_autojson json_t *rows = json_array();
	struct sw_error err;

	if (tense == SETS_BEFORE_DEPLOY) {
		add_row(client, rows, "so far", sets->other);
		add_row(client, rows, "from now on", sets->mounted);
	} else {
		add_row(client, rows, "in use", sets->mounted);
		add_row(client, rows, "left behind", sets->other);
	}
	if (sets->mounted != NULL)
		fprintf(f, "%s has two sets of data for %s:\n", sets->service, sets->path);
	else
		fprintf(f, "%s has had this data at %s:\n", sets->service, sets->path);
	if (table_render_whole(rows, format, terminal_width_of(f), &text, &err) == 0)
		fputs(sw_buf_str(&text), f);
	else
		fprintf(f, "It can't be shown: %s\n", err.msg);
}

void choices_print(FILE *f, const char *indent, Pb__Choice *const *choices, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (*choices[i]->command != 0)
			fprintf(f, "%s%s: %s\n", indent, choices[i]->label, choices[i]->command);
		else
			fprintf(f, "%s%s.\n", indent, choices[i]->label);
}
