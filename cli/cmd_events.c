/* events: prints past events from the cluster's durable log, and follows new ones. */
#include "cli/cmd.h"

#include "base/clock.h"
#include "base/date.h"
#include "base/id.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/template.h"
#include "base/units.h"
#include "cli/filter.h"
#include "cli/human.h"
#include "cli/map/docker.h"
#include "proto/msg.h"

#include <stdio.h>

enum { LINE_MAX_BYTES = 1 << 16, FILTERS_MAX = 32 };

struct event_watcher {
	struct cli *cli;
	struct client *client;
	int64_t since_ms, until_ms; /* Unix times; until_ms is INT64_MAX if there is no end */
	const char *filters[FILTERS_MAX];
	size_t n_filters;
	bool synced; /* all past events have arrived */
	struct sw_error err;
};

static int parse_time(const char *option, const char *text, int64_t *ret_ms, struct sw_error *err)
{
	return human_parse_time(text, sw_wall_ms(), ret_ms, err) != 0 ? sw_wrap(err, "%s", option)
								      : 0;
}

static json_t *event_row(const struct event_watcher *watcher, const Pb__Event *e)
{
	char time[32], id[16];

	return json_pack("{sssssssssssssssI}", "Time", sw_time_rfc3339(e->created_ms, time), "Type",
			 e->kind, "Action", e->action, "ID",
			 cmd_format_id(watcher->cli, e->object_id, id), "Name", e->name, "Message",
			 e->message, "By", e->actor, "TimeMs", (json_int_t)e->created_ms);
}

/*
 * Applies --filter. Besides the row's own keys, we accept Docker's filters: event=ACTION, and
 * KIND=NAME or KIND=ID (such as service=web). The row lacks these keys, so they are temporarily
 * added under "FilterOnly", a member that filters can match but that is never printed. An object
 * can't hold the same key twice, so the ID goes in a second "FilterOnly" object, nested inside the
 * first.
 */
static bool matches_filters(const struct event_watcher *watcher, json_t *row, const Pb__Event *e)
{
	bool matches;

	json_object_set_new(row, "FilterOnly",
			    json_pack("{ss, ss, s{ss}}", "Event", e->action, e->kind, e->name,
				      "FilterOnly", e->kind, sw_id(e->object_id).s));
	matches = filter_match(row, watcher->filters, watcher->n_filters);
	json_object_del(row, "FilterOnly");
	return matches;
}

static int read_filters(struct event_watcher *watcher, struct sw_error *err)
{
	static const char keys[] = "type, event, action, id, name, message, by, service, task, "
				   "node, network, secret, config, volume, stack";
	sw_autojson json_t *known_keys = json_object();
	sw_autostrv char **names = sw_strv_split(keys, ',');

	for (char **name = names; *name != NULL; name++)
		json_object_set_new(known_keys, *name + strspn(*name, " "), json_true());
	for (const char *filter;
	     (filter = cli_get_nth(watcher->cli, "filter", watcher->n_filters)) != NULL;) {
		if (watcher->n_filters == FILTERS_MAX)
			return sw_fail(err, SW_EINVAL, "more than %d filters", FILTERS_MAX);
		if (strchr(filter, '=') == NULL || !filter_key_is_known(known_keys, filter))
			return sw_fail(err, SW_EINVAL,
				       "invalid filter \"%s\": expected KEY=VALUE, "
				       "where KEY is one of %s",
				       filter, keys);
		watcher->filters[watcher->n_filters++] = filter;
	}
	return 0;
}

static int print_row(const struct event_watcher *watcher, json_t *row, const Pb__Event *e,
		     struct sw_error *err)
{
	const char *format = cli_get(watcher->cli, "format");
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(LINE_MAX_BYTES);
	int rc = 0;

	if (format == NULL) {
		printf("%s %s %s %s%s%s%s%s", json_string_value(json_object_get(row, "Time")),
		       e->kind, e->action, json_string_value(json_object_get(row, "ID")),
		       e->name[0] != 0 ? " " : "", e->name, e->message[0] != 0 ? ": " : "",
		       e->message);
		if (e->actor[0] != 0)
			printf(" (by %s)", e->actor);
		putchar('\n');
	} else if (sw_streq(format, "json")) {
		json_dumpf(row, stdout, JSON_COMPACT);
		putchar('\n');
	} else if ((rc = template_render(format, row, &b, err)) == 0) {
		printf("%s\n", sw_buf_str(&b));
	}
	fflush(stdout);
	return rc;
}

static void events_on_message(const ProtobufCMessage *m, void *arg)
{
	struct event_watcher *watcher = arg;
	const Pb__WatchEvent *update = (const Pb__WatchEvent *)m;
	Pb__Event *e;
	json_t *row;

	watcher->synced |= update->action == PB__WATCH_EVENT__ACTION__SYNC;
	if (update->action == PB__WATCH_EVENT__ACTION__SYNC && watcher->until_ms <= sw_wall_ms()) {
		client_stop(watcher->client);
		return;
	}
	if (update->action != PB__WATCH_EVENT__ACTION__PUT || update->kind != PB__KIND__KIND_EVENT)
		return;
	e = (Pb__Event *)msg_unpack(&pb__event__descriptor, update->object.data,
				    update->object.len);
	if (e == NULL)
		return;
	row = event_row(watcher, e);
	/* These fields are for templates written for Docker, such as {{.Actor.Attributes.name}}. */
	json_object_update_missing_new(row, docker_event(e)
						    ?: json_pack("{s{sss{ss}}}", "Actor", "ID",
								 sw_id(e->object_id).s,
								 "Attributes", "name", e->name));
	if (e->created_ms >= watcher->since_ms && e->created_ms <= watcher->until_ms &&
	    matches_filters(watcher, row, e) && print_row(watcher, row, e, &watcher->err) != 0)
		client_stop(watcher->client);
	if (ferror(stdout))
		client_stop(watcher->client);
	json_decref(row);
	msg_free(&e->base);
}

static void events_on_tick(void *arg)
{
	struct event_watcher *watcher = arg;

	if (watcher->synced && sw_wall_ms() > watcher->until_ms)
		client_stop(watcher->client);
}

static void events_on_interrupt(void *arg)
{
	client_stop(((struct event_watcher *)arg)->client);
}

int cmd_events(struct cli *cli, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = events_on_message,
					      .on_tick = events_on_tick,
					      .tick_ms = 500,
					      .on_interrupt = events_on_interrupt};
	Pb__Kind kind = PB__KIND__KIND_EVENT;
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;
	struct event_watcher watcher = {.cli = cli, .until_ms = INT64_MAX};
	const char *since = cli_get(cli, "since"), *until = cli_get(cli, "until");
	int rc = read_filters(&watcher, err);

	if (rc == 0 && since != NULL)
		rc = parse_time("--since", since, &watcher.since_ms, err);
	if (rc == 0 && until != NULL)
		rc = parse_time("--until", until, &watcher.until_ms, err);
	request.kinds = &kind;
	request.n_kinds = 1;
	request.snapshot = since != NULL || until != NULL;
	if (rc == 0)
		rc = cli_client(cli, &watcher.client, err);
	if (rc == 0)
		rc = client_stream(watcher.client, METHOD_Watch, &request.base, &ops, &watcher,
				   err);
	if (rc == 0 && watcher.err.code != 0) {
		*err = watcher.err;
		rc = err->code;
	}
	return rc;
}
