#include "manager/monitor/payload.h"

#include "base/buf.h"
#include "base/id.h"
#include "base/json.h"
#include "base/str.h"

enum { TRAILER_MAX_BYTES = 32 }; /* room for a final line such as "and 123 more" */

/* Each entry of hook->events is KIND or KIND.ACTION. An empty list matches all events. */
static bool matches_filter(const Pb__Webhook *hook, const Pb__Event *e)
{
	for (size_t i = 0; i < hook->n_events; i++) {
		const char *rest = sw_skip_prefix(hook->events[i], e->kind);

		if (rest != NULL && (*rest == 0 || (*rest == '.' && sw_streq(rest + 1, e->action))))
			return true;
	}
	return hook->n_events == 0;
}

/*
 * Names and messages come from nodes, and might not be valid UTF-8. In an invalid string, every
 * non-ASCII byte becomes '?'.
 */
static json_t *to_json_string_lossy(const char *s)
{
	json_t *j = json_string(s);
	sw_autofree char *ascii = NULL;

	if (j != NULL)
		return j;
	ascii = sw_strdup(s);
	for (char *p = ascii; *p != 0; p++)
		if ((unsigned char)*p >= 0x80)
			*p = '?';
	return json_string(ascii);
}

static json_t *event_to_json(const Pb__Event *e)
{
	return json_pack("{s:s, s:I, s:s, s:s, s:s, s:o, s:o}", "id", sw_id_format(e->id).text,
			 "time_ms", (json_int_t)e->created_ms, "kind", e->kind, "action", e->action,
			 "object", e->object_id != 0 ? sw_id_format(e->object_id).text : "", "name",
			 to_json_string_lossy(e->name), "message",
			 to_json_string_lossy(e->message));
}

static bool add_line_if_it_fits(struct sw_buf *text, const Pb__Event *e)
{
	sw_autofree char *line = sw_asprintf("%s %s %s%s%s\n", e->kind, e->action, e->name,
					     sw_is_empty(e->message) ? "" : ": ", e->message);

	return text->len + strlen(line) <= PAYLOAD_MAX_TEXT_BYTES - TRAILER_MAX_BYTES &&
	       sw_buf_add_str(text, line);
}

static bool is_worth_posting(const struct ordered_map *events)
{
	struct ordered_map_iter it = ordered_map_begin(events);

	for (const Pb__Event *e; (e = ordered_map_next(&it)) != NULL;)
		if (!sw_streq(e->kind, PAYLOAD_WEBHOOK_KIND))
			return true;
	return false;
}

static char *format_body(const char *text, json_t *events)
{
	/* Slack reads "text", and Discord reads "content". */
	sw_autojson json_t *body =
		json_pack("{s:o, s:o, s:O}", "text", to_json_string_lossy(text), "content",
			  to_json_string_lossy(text), "events", events);

	return json_dumps(body, JSON_COMPACT);
}

char *payload_build_test(int64_t now_ms)
{
	Pb__Event e = PB__EVENT__INIT;
	sw_autojson json_t *events = json_array();

	e.id = (uint64_t)(e.created_ms = now_ms);
	e.kind = (char *)PAYLOAD_WEBHOOK_KIND;
	e.action = (char *)"test";
	json_array_append_new(events, event_to_json(&e));
	return format_body("webhook test: Swarm can post here\n", events);
}

char *payload_build_next(const struct store *s, const Pb__Webhook *hook, uint64_t *ret_last_index)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(PAYLOAD_MAX_TEXT_BYTES);
	sw_autojson json_t *events = json_array();
	sw_auto(ordered_map) struct ordered_map undelivered = {0};
	struct store_iter store_it = {0};
	struct ordered_map_iter it;
	size_t n_omitted = 0;

	/*
	 * Events are sorted by version (their Raft index) rather than by ID. An event's ID is based
	 * on the leader's clock, and successive leaders' clocks may differ.
	 */
	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_EVENT, &store_it)) != NULL;)
		if (object->version > hook->delivered_index &&
		    matches_filter(hook, (const Pb__Event *)object))
			ordered_map_set(&undelivered,
					ordered_map_pair_key(object->version, object->id),
					(void *)object);
	if (!is_worth_posting(&undelivered))
		return NULL;
	it = ordered_map_begin(&undelivered);
	for (const Pb__Event *e; (e = ordered_map_next(&it)) != NULL;
	     *ret_last_index = e->version) {
		if (json_array_size(events) >= PAYLOAD_MAX_EVENTS && e->version != *ret_last_index)
			break;
		json_array_append_new(events, event_to_json(e));
		/* Once one line does not fit, all later ones are omitted too. */
		if (n_omitted > 0 || !add_line_if_it_fits(&text, e))
			n_omitted++;
	}
	if (n_omitted > 0)
		sw_buf_addf(&text, "and %zu more\n", n_omitted);
	return format_body(sw_buf_str(&text), events);
}
