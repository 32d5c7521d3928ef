#include "manager/history/marks.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/texts.h"
#include "proto/monitor/history_figures.h"
#include "proto/msg.h"

static const char *attribute(const Pb__Event *e, const char *key)
{
	return msg_kv_get(e->attributes, e->n_attributes, key);
}

/* An update with a message of another kind only reports the progress of a deploy. */
static void add_deploy(Pb__KeptMarks *marks, const Pb__Event *e)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(4096);
	const char *image = attribute(e, "image.new");
	bool is_scaled = event_is_of_scaling(e);

	if (*e->message != 0 && !is_scaled)
		return;
	if (sw_streq(attribute(e, "updatestate.new") ?: "", "rollback_started"))
		sw_buf_addf(&text, "%s was rolled back", e->name);
	else
		sw_buf_addf(&text, "%s was %sd", e->name,
			    e->action); /* created, updated, removed */
	if (*e->actor != 0)
		sw_buf_addf(&text, " by %s", e->actor);
	if (is_scaled)
		sw_buf_addf(&text, ", %s", e->message);
	if (image != NULL)
		sw_buf_addf(&text, ", image %.*s", (int)strcspn(image, "@"), image);
	msg_add(&marks->marks, &marks->n_marks,
		history_mark_new(PB__HISTORY_KIND__HISTORY_SERVICE, e->name, "deploy", e->id,
				 e->created_ms, sw_buf_str(&text)));
}

/* The same problem can come back with the same key, so the mark's key includes the time. */
static void add_alert(Pb__KeptMarks *marks, bool is_of_service, const char *subject, uint64_t key,
		      const char *title, int64_t begin_ms, int64_t end_ms)
{
	Pb__KeptMark *m = history_mark_new(
		is_of_service ? PB__HISTORY_KIND__HISTORY_SERVICE : PB__HISTORY_KIND__HISTORY_NODE,
		subject, "alert", key ^ (uint64_t)begin_ms, begin_ms, title);

	m->mark->end_ms = end_ms;
	msg_add(&marks->marks, &marks->n_marks, m);
}

static void add_ended_alert(Pb__KeptMarks *marks, const Pb__Event *e)
{
	const char *service = attribute(e, "service"), *subject = service ?: attribute(e, "node");
	int64_t begin_ms;

	if (subject != NULL &&
	    sw_parse_i64(attribute(e, "begin_ms") ?: "", 0, INT64_MAX, &begin_ms))
		add_alert(marks, service != NULL, subject, e->object_id, e->name, begin_ms,
			  e->created_ms);
}

Pb__KeptMarks *marks_from_store(const struct store *s, int64_t since_ms)
{
	Pb__KeptMarks *marks = msg_new(&pb__kept_marks__descriptor);
	const struct store_object *o;

	for (struct store_iter it = {0}; (o = store_next(s, PB__KIND__KIND_EVENT, &it)) != NULL;)
		marks->newest_ms = o->created_ms;
	if (since_ms > marks->newest_ms) /* the leader's clock has been set back */
		since_ms = 0;
	for (struct store_iter it = {0}; (o = store_next(s, PB__KIND__KIND_EVENT, &it)) != NULL;) {
		const Pb__Event *e = (const Pb__Event *)o;

		if (e->created_ms >= since_ms && sw_streq(e->kind, "service"))
			add_deploy(marks, e);
		else if (e->created_ms >= since_ms && sw_streq(e->kind, "alert"))
			add_ended_alert(marks, e);
	}
	for (struct store_iter it = {0}; (o = store_next(s, PB__KIND__KIND_ALERT, &it)) != NULL;) {
		const Pb__Problem *p = ((const Pb__Alert *)o)->problem;

		if (p->service_id != 0 || p->node_id != 0)
			add_alert(marks, p->service_id != 0, p->name, o->id, p->title,
				  o->created_ms, 0);
	}
	return marks;
}

bool marks_alert_is_open(const struct store *s, const Pb__KeptMark *m)
{
	const Pb__Alert *a = store_alert(s, m->key ^ (uint64_t)m->mark->time_ms);

	return a != NULL && a->created_ms == m->mark->time_ms;
}
