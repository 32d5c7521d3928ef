/* `ps`: lists the containers on this host. It works without a manager. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/host.h"
#include "cli/cmd/cmd.h"
#include "cli/map/host_image.h"
#include "cli/map/map.h"
#include "cli/output/human.h"
#include "cli/output/output.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/image_name.h"
#include "proto/msg.h"

enum { SHORT_ID_LEN = 12, SHORT_COMMAND_LEN = 20 };

/*
 * Returns the container's image, or NULL if it can't be read. `cache` maps image IDs to the images
 * fetched so far.
 */
static const json_t *get_image_cached(struct cli *cli, const Pb__Container *c, json_t *cache)
{
	struct sw_error ignored_err;
	json_t *image;

	if (*c->image_id != 0 && json_object_get(cache, c->image_id) == NULL &&
	    host_get_image(cli, c->image_id, &image, &ignored_err) == 0)
		json_object_set_new(cache, c->image_id, image);
	return json_object_get(cache, c->image_id);
}

/*
 * Shortens the container's command and quotes it as a JSON string. Quoting also escapes any
 * newlines, so that they can't break the table's layout.
 */
static char *quote_command(const char *command, bool no_trunc)
{
	sw_autojson json_t *text = NULL;
	int kept_len = SHORT_COMMAND_LEN - 1;

	if (no_trunc || strlen(command) <= SHORT_COMMAND_LEN) {
		text = json_string(command);
	} else {
		while ((command[kept_len] & 0xc0) == 0x80) /* don't split a UTF-8 character */
			kept_len--;
		text = json_sprintf("%.*s…", kept_len, command);
	}
	return json_dumps(text, JSON_ENCODE_ANY);
}

static json_t *container_row(struct cli *cli, const Pb__Container *c, json_t *image_cache)
{
	sw_autojson json_t *summary =
		docker_container_summary(c, get_image_cached(cli, c, image_cache), sw_wall_ms(),
					 &(struct docker_json_context){0} /* default options */);
	sw_autofree char *name = container_name(c),
			 *image = image_display_name(container_image_name(c));
	sw_autofree char *ports =
		cli_format_ports(c->revision->ports, container_is_up(c) ? c->revision->n_ports : 0,
				 c->assignment->task);
	sw_autofree char *task_name =
		is_compose_container(c->assignment) ? container_task_name(c->assignment) : NULL;
	bool no_trunc = cli_flag_is_on(cli, "no-trunc");
	sw_autofree char *command = quote_command(json_text_at_path(summary, "Command"), no_trunc);
	json_t *row = json_object();
	char created_ago[48];

	set_json_at_path(row, "ID",
			 json_sprintf("%.*s", no_trunc ? -1 : SHORT_ID_LEN,
				      json_text_at_path(summary, "Id")));
	set_json_text_at_path(row, "Image", no_trunc ? container_image_name(c) : image);
	set_json_text_at_path(row, "Command", command);
	set_json_text_at_path(
		row, "RunningFor",
		human_time_ago(c->assignment->task->created_ms, sw_wall_ms(), created_ago));
	set_json_text_at_path(row, "State", json_text_at_path(summary, "State"));
	set_json_text_at_path(row, "Status", json_text_at_path(summary, "Status"));
	set_json_text_at_path(row, "Ports", ports);
	set_json_text_at_path(row, "Names", name);
	/* The last two fields are used by --filter. */
	set_json_at_path(row, "LabelMap", json_incref(json_at_path(summary, "Labels")));
	set_json_at_path(row, "FilterOnly",
			 json_pack("{s[ss*]ssssss}", "Name", name, task_name, "ID",
				   json_text_at_path(summary, "Id"), "Status",
				   json_text_at_path(summary, "State"), "Health",
				   json_text_at_path(summary, "Health.Status")));
	return row;
}

int cmd_ps(struct cli *cli, struct sw_error *err)
{
	/* Each field name is followed by its column header. */
	static const char *const headers[] = {"ID", "CONTAINER ID", "RunningFor", "CREATED", NULL};
	sw_automsg Pb__ContainersReply *reply = NULL;
	sw_autojson json_t *rows = json_array(), *image_cache = json_object();
	bool include_stopped = cli_flag_is_on(cli, "all");
	const char *filter;
	int rc = host_list_containers(cli, "" /* all containers */, &reply, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; (filter = cli_option_nth_value(cli, "filter", i)) != NULL; i++)
		include_stopped |= sw_skip_prefix(filter, "status=") != NULL;
	sw_autofree const Pb__Container **containers =
		sw_new_n(const Pb__Container *, reply->n_containers + 1);

	for (size_t i = 0; i < reply->n_containers; i++)
		containers[i] = reply->containers[i];
	container_drop_other_runs(containers);
	for (const Pb__Container **c = containers; *c != NULL; c++)
		if (include_stopped || container_is_up(*c))
			json_array_append_new(rows, container_row(cli, *c, image_cache));
	return cli_print_rows(cli, rows,
			      "table {{.ID}}\t{{.Image}}\t{{.Command}}\t{{.RunningFor}}\t"
			      "{{.Status}}\t{{.Ports}}\t{{.Names}}",
			      headers, err);
}
