/* `audit` collects each manager's audit trail, a page at a time, and prints them by time. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/ordered_map.h"
#include "cli/cmd/logs.h"
#include "proto/msg.h"

#include <string.h>

enum { ROWS_MAX = 200000, PAGES_MAX = 2000 };

static void add_rows(struct ordered_map *rows, const char *manager, ProtobufCBinaryData lines)
{
	for (uint8_t *end; lines.len > 0 && (end = memchr(lines.data, '\n', lines.len)) != NULL;) {
		size_t n = (size_t)(end - lines.data) + 1;
		sw_autojson json_t *row = json_loadb((char *)lines.data, n, 0, NULL);
		int64_t time_ms = json_integer_value(json_object_get(row, "TimeMs"));
		char time[32];

		lines = (ProtobufCBinaryData){lines.len - n, end + 1};
		if (time_ms <= 0)
			continue;
		json_object_set_new(row, "Time", json_string(sw_time_rfc3339(time_ms, time)));
		json_object_set_new(row, "Manager", json_string(manager));
		ordered_map_set(rows,
				ordered_map_pair_key((uint64_t)time_ms, ordered_map_count(rows)),
				json_incref(row));
	}
}

/* `first_page` is NULL unless it has been fetched already. */
static int collect(struct cli *cli, Pb__AuditRequest request, const Pb__AuditManager *manager,
		   const Pb__AuditReply *first_page, struct ordered_map *rows, struct sw_error *err)
{
	request.node_id = manager->node_id;
	for (int i = 0; i < PAGES_MAX && ordered_map_count(rows) < ROWS_MAX; i++) {
		sw_automsg Pb__AuditReply *page = NULL;

		if (i == 0 && first_page != NULL)
			page = msg_clone(&first_page->base);
		else if (cli_call_rpc(cli, METHOD_Audit, &request.base, &page, err) != 0)
			return err->code;
		add_rows(rows, manager->name, page->lines);
		if (*page->error != 0)
			return sw_fail(err, SW_EIO, "%s", page->error);
		if (page->next == 0)
			return 0;
		request.position = page->next;
	}
	return sw_fail(err, SW_ETOOBIG,
		       "too many lines: choose fewer with --since, --until or --operator");
}

int cmd_audit(struct cli *cli, struct sw_error *err)
{
	static const char format[] =
		"table {{.Time}}\t{{.Manager}}\t{{.Operator}}\t{{.Address}}\t{{.Method}}\t"
		"{{.Result}}\t{{.Count}}\t{{.Object}}";
	Pb__AuditRequest request = PB__AUDIT_REQUEST__INIT;
	sw_auto(ordered_map) struct ordered_map by_time = {0};
	sw_automsg Pb__AuditReply *first = NULL;
	sw_autojson json_t *rows = json_array();

	request.operator_name = (char *)(cli_option_value(cli, "operator") ?: "");
	if (cli_option_span(cli, &request.since_ms, &request.until_ms, err) != 0 ||
	    cli_call_rpc(cli, METHOD_Audit, &request.base, &first, err) != 0)
		return err->code;
	for (size_t i = 0; i < first->n_managers; i++) {
		struct sw_error cause;

		if (collect(cli, request, first->managers[i], i == 0 ? first : NULL, &by_time,
			    &cause) == 0)
			continue;
		cli_warn("lines of manager %s may be missing: %s", first->managers[i]->name,
			 cause.msg);
		cli->exit_status = EXIT_FAILED;
	}
	struct ordered_map_iter it = ordered_map_begin(&by_time);

	for (json_t *row; (row = ordered_map_next(&it)) != NULL;)
		json_array_append_new(rows, row);
	return cli_print_rows(cli, rows, format, NULL, err);
}
