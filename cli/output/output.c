#include "cli/output/output.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "cli/output/ansi.h"
#include "cli/output/filter.h"
#include "cli/output/guard.h"
#include "cli/output/question.h"
#include "cli/output/table.h"
#include "cli/output/terminal.h"
#include "proto/network/ports.h"
#include "proto/task_state.h"

#include <stdio.h>
#include <unistd.h>

enum { MAX_OUTPUT_BYTES = 256 << 20, SHORT_ID_LEN = 12, MAX_FILTERS = 64 };

char *cli_format_id(const struct cli *cli, uint64_t id, char out[16])
{
	snprintf(out, 16, "%.*s", cli_shared_flag(cli, "no-trunc") ? SW_ID_LEN : SHORT_ID_LEN,
		 sw_id_format(id).text);
	return out;
}

char *cli_format_id_untruncated_if_quiet(const struct cli *cli, uint64_t id, char out[16])
{
	if (!cli_shared_flag(cli, "quiet"))
		return cli_format_id(cli, id, out);
	snprintf(out, 16, "%s", sw_id_format(id).text);
	return out;
}

static int fail_unknown_filter(const json_t *row, const char *filter, struct sw_error *err)
{
	sw_autofree char *keys = filter_valid_keys_text(row);

	return sw_fail(err, SW_EINVAL, "unknown filter \"%.*s\"; available: %s",
		       (int)strcspn(filter, "="), filter, keys);
}

int cli_filter_rows(struct cli *cli, json_t *rows, struct sw_error *err)
{
	const char *filters[MAX_FILTERS];
	size_t n_filters = 0;

	for (const char *f; (f = cli_shared_nth_value(cli, "filter", n_filters)) != NULL;) {
		if (n_filters == MAX_FILTERS)
			return sw_fail(err, SW_EINVAL, "too many filters (the limit is %d)",
				       MAX_FILTERS);
		if (strchr(f, '=') == NULL)
			return sw_fail(err, SW_EINVAL, "filter \"%s\": expected KEY=VALUE", f);
		if (json_array_size(rows) > 0 && !filter_key_is_known(json_array_get(rows, 0), f))
			return fail_unknown_filter(json_array_get(rows, 0), f, err);
		filters[n_filters++] = f;
	}
	for (size_t i = json_array_size(rows); i-- > 0;)
		if (!filter_row_matches(json_array_get(rows, i), filters, n_filters))
			json_array_remove(rows, i);
	return 0;
}

void cli_choose_colors(const struct cli *cli)
{
	bool is_refused = cli_shared_flag(cli, "no-ansi") || cli_shared_flag(cli, "no-color");

	ansi_choose(is_refused ? "never" : cli_shared_value(cli, "ansi"));
}

bool cli_prints_for_person(const struct cli *cli)
{
	return cli_shared_value(cli, "format") == NULL && !cli_shared_flag(cli, "quiet") &&
	       isatty(STDOUT_FILENO);
}

static const char *way_to_see_all_columns(const struct command *c)
{
	for (const struct cli_option *o = c->options; o != NULL && o->name != NULL; o++)
		if (sw_streq(o->name, "no-trunc"))
			return "--no-trunc";
	return "\"| cat\"";
}

int cli_print_table(const struct cli *cli, const json_t *rows, const char *format,
		    const char *default_format, const char *const *headers, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(MAX_OUTPUT_BYTES);
	bool is_for_screen =
		cli_prints_for_person(cli) && sw_skip_prefix(default_format, "table ") != NULL;
	bool has_users_colors = format != NULL && ansi_has_code(format);
	int rc;

	if (is_for_screen) {
		const struct table_screen screen = {
			.width = cli_shared_flag(cli, "no-trunc") ? 0
								  : terminal_width(STDOUT_FILENO),
			.has_color = ansi_has_color(STDOUT_FILENO),
			.way_to_see_all = way_to_see_all_columns(cli->command),
		};

		rc = table_render_for_screen(rows, default_format, headers, &screen, &out, err);
	} else {
		rc = table_render(rows, format, default_format, headers, &out, err);
	}
	if (rc != 0)
		return rc;
	if (is_for_screen || has_users_colors)
		guard_write_raw(stdout, sw_buf_str(&out), out.len);
	else
		fwrite(sw_buf_str(&out), 1, out.len, stdout);
	return 0;
}

int cli_print_rows(struct cli *cli, json_t *rows, const char *default_format,
		   const char *const *headers, struct sw_error *err)
{
	const char *format = cli_shared_value(cli, "format");
	json_t *row;
	size_t i;
	int rc = cli_filter_rows(cli, rows, err);

	/* These fields exist only for filtering. */
	json_array_foreach (rows, i, row) {
		json_object_del(row, "LabelMap");
		json_object_del(row, "FilterOnly");
	}
	if (cli_shared_flag(cli, "quiet") && format == NULL)
		format = "{{.ID}}";
	return rc ?: cli_print_table(cli, rows, format, default_format, headers, err);
}

int cli_for_each(struct cli *cli, size_t n, cli_arg_fn *handle_arg, void *ctx, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; i < n; i++) {
		struct sw_error arg_err;
		int arg_rc = handle_arg(cli, i, ctx, &arg_err);

		/* Print the previous error before replacing it. The caller prints the last one. */
		if (arg_rc != 0 && rc != 0)
			cli_print_error(cli, err);
		if (arg_rc != 0) {
			rc = arg_rc;
			*err = arg_err;
		}
	}
	return rc;
}

int cli_for_each_arg(struct cli *cli, cli_arg_fn *handle_arg, void *ctx, struct sw_error *err)
{
	return cli_for_each(cli, cli->n_args, handle_arg, ctx, err);
}

int cli_for_each_arg_in_parallel(struct cli *cli, cli_arg_fn *begin, cli_arg_fn *await, void *ctx,
				 struct sw_error *err)
{
	struct sw_error await_err;
	int rc = cli_for_each_arg(cli, begin, ctx, err);
	int await_rc = cli_for_each_arg(cli, await, ctx, &await_err);

	if (await_rc == 0)
		return rc;
	if (rc != 0)
		cli_print_error(cli, err);
	*err = await_err;
	return await_rc;
}

bool cli_has_format_template(const struct cli *cli)
{
	const char *format = cli_shared_value(cli, "format");

	return format != NULL && !sw_streq(format, "json");
}

int cli_print_inspect_output(struct cli *cli, const json_t *objects, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(MAX_OUTPUT_BYTES);
	int rc = 0;

	if (!cli_has_format_template(cli)) {
		json_dumpf(objects, stdout, JSON_INDENT(4) | JSON_REAL_PRECISION(15));
		putchar('\n');
	} else if ((rc = table_render(objects, cli_shared_value(cli, "format"), "", NULL, &out,
				      err)) == 0) {
		fputs(sw_buf_str(&out), stdout);
	}
	return rc;
}

json_t *cli_labels_to_json(Pb__KeyValue *const *kv, size_t n)
{
	json_t *labels = json_object();

	for (size_t i = 0; i < n; i++)
		json_object_set_new(labels, kv[i]->key, json_string(kv[i]->value));
	return labels;
}

char *cli_format_ports(Pb__PortConfig *const *ports, size_t n, const Pb__Task *t)
{
	struct sw_buf b = SW_BUF_INIT(1 << 16);

	for (size_t i = 0, n_covered; i < n; i += n_covered) {
		bool is_host_mode = ports[i]->mode == PB__PUBLISH_MODE__PUBLISH_HOST;
		Pb__PortConfig p;

		n_covered = ports_next_range(ports + i, n - i, &p);
		/* For a task, list only the host-mode ports. For a service, list the others. */
		if (is_host_mode != (t != NULL))
			continue;
		const char *address = sw_is_empty(p.host_ip) ? p.interface : p.host_ip;

		sw_buf_addf(&b, "%s%s:%u", b.len > 0 ? ", " : "",
			    sw_is_empty(address) ? "*" : address,
			    is_host_mode ? task_host_port(t, &p, i) : p.published);
		if (p.extra_ports > 0)
			sw_buf_addf(&b, "-%u", port_last(&p));
		sw_buf_addf(&b, "->%u", p.target);
		if (port_last_target(&p) != p.target)
			sw_buf_addf(&b, "-%u", port_last_target(&p));
		sw_buf_addf(&b, "/%s", port_protocol_name(p.protocol));
	}
	return sw_buf_take(&b);
}

struct condition cli_judge_service(const Pb__Service *s, const struct object_list *tasks)
{
	struct condition c = {.service = s, .now_ms = sw_wall_ms()};
	sw_auto(task_list) struct task_list own = {0};

	for (size_t i = 0; i < tasks->n_items; i++)
		if (((const Pb__Task *)tasks->items[i])->service_id == s->id)
			task_list_add(&own, (const Pb__Task *)tasks->items[i]);
	condition_judge(&c, &own);
	return c;
}

char *cli_generate_name(const char *image)
{
	const char *slash = strrchr(image, '/'), *base = slash != NULL ? slash + 1 : image;
	size_t len = strcspn(base, ":@");
	char *name = sw_asprintf("%.*s_%.6s", len < 40 ? (int)len : 40, base,
				 sw_id_format(sw_rand_new_seed()).text + 7);

	for (char *c = name; *c != 0; c++)
		if (*c == '.')
			*c = '-';
	return name;
}

int cli_confirm(struct cli *cli, const char *text, const char *outcome, struct sw_error *err)
{
	const struct question question = {text, .reads_pipe = true};

	return question_confirm(cli_reporter(cli), &question, outcome, err);
}
