/*
 * Writes two parts of the cluster overview: the summary at the top, and the list of problems that
 * need an operator's attention. The problems come from a survey (survey.h).
 */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/overview/entry.h"
#include "manager/overview/internal.h"
#include "manager/overview/previews.h"
#include "manager/store/previews.h"
#include "manager/volumes/standby/sync_status.h"
#include "manager/volumes/status.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/standby/sync_state.h"

static char *format_headline(uint32_t n_problems)
{
	static const char *const words[] = {"No",   "One", "Two",   "Three", "Four",
					    "Five", "Six", "Seven", "Eight", "Nine"};
	struct number_text digits = format_number(n_problems);

	return sw_asprintf("%s %s attention.",
			   n_problems < SW_COUNT(words) ? words[n_problems] : digits.text,
			   n_problems == 1 ? "thing needs" : "things need");
}

static char *summarize_running_tasks(const struct reply_builder *b)
{
	sw_autofree char *phrase = NULL;
	uint64_t running = 0, desired = 0;

	for (size_t i = 0; i < b->overview->services.n_items; i++) {
		const struct condition *c = &b->verdicts[i].condition;

		if (preview_of_service(b->overview->store, c->service) != NULL)
			continue;
		/* Surplus tasks in one service do not make up for missing tasks in another. */
		running += c->n_running < c->n_desired ? c->n_running : c->n_desired;
		desired += c->n_desired;
	}
	if (desired == 0)
		return sw_strdup("Nothing is running.");
	if (running == desired && desired == 2)
		return sw_strdup("Both tasks are running.");
	if (running == desired && desired > 2)
		return sw_asprintf("All %s tasks are running.", format_number(desired).text);
	phrase = format_count_with_verb(running, desired, "task");
	return sw_asprintf("%s running.", phrase);
}

static char *summarize_tasks(const struct reply_builder *b)
{
	sw_autofree char *running = summarize_running_tasks(b);
	struct sw_buf text = SW_BUF_INIT(1024);
	uint64_t n_stopped = 0;

	for (size_t i = 0; i < b->overview->services.n_items; i++)
		n_stopped += b->verdicts[i].condition.n_stopped;
	sw_buf_add_str(&text, running);
	if (n_stopped > 0)
		sw_buf_addf(&text, " %s %s stopped.", format_number(n_stopped).text,
			    n_stopped == 1 ? "task is" : "tasks are");
	return sw_buf_take(&text);
}

/* A finished migration is part of a healthy project, so it stays out of the headline. */
static void add_finished_tasks_to_summary(const struct reply_builder *b)
{
	uint64_t n = 0;

	for (size_t i = 0; i < b->overview->services.n_items; i++) {
		const struct condition *c = &b->verdicts[i].condition;

		if (!service_is_job(c->service))
			n += c->n_completed;
	}
	if (n == 0)
		return;
	sw_autofree char *before = b->reply->summary;

	b->reply->summary = sw_asprintf("%s %s %s exited with 0.", before, format_number(n).text,
					n == 1 ? "task has" : "tasks have");
}

static char *summarize_nodes(const struct store *s)
{
	size_t n_nodes = store_count(s, PB__KIND__KIND_NODE), n_ready = 0;
	sw_autofree char *phrase = NULL;
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		n_ready += ((const Pb__Node *)object)->state == PB__NODE_STATE__NODE_READY;
	phrase = format_count_with_verb(n_ready, n_nodes, "node");
	return sw_asprintf("%s up.", phrase);
}

static void add_disks_to_summary(const struct store *s, Pb__OverviewReply *r)
{
	sw_autofree char *phrase = NULL, *before = NULL;
	struct store_iter it = {0};
	size_t n = 0, n_in_sync = 0;

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		if (!group_is_synchronous(g))
			continue;
		n += g->n_members;
		n_in_sync += sync_due_ms(s, g) == 0 ? g->n_members : 0;
	}
	if (n == 0)
		return;
	phrase = format_count_with_verb(n_in_sync, n, "synchronous volume");
	before = r->summary;
	r->summary = sw_asprintf("%s %s on two disks.", before, phrase);
}

/* That is no problem until the backup fails or is overdue, but nobody should rely on it. */
static void add_unsaved_data_to_summary(const struct store *s, Pb__OverviewReply *r)
{
	sw_autofree char *sentence = volumes_name_unsaved(s);

	if (sentence == NULL)
		return;
	sw_autofree char *before = r->summary;

	r->summary = sw_asprintf("%s %s", before, sentence);
}

static void add_survey(struct reply_builder *b)
{
	struct overview *o = b->overview;
	struct survey sv = {
		.store = o->store, .context = b->context, .overview = o, .verdicts = b->verdicts};

	/* In the order of the grid, so that an entry for several nodes names the same ones each time. */
	sv.nodes = sw_new_n(const Pb__Node *, o->nodes.n_items + 1);
	for (size_t i = 0; i < o->nodes.n_items; i++)
		sv.nodes[sv.n_nodes++] = store_node(o->store, o->nodes.items[i].id);
	survey_run(&sv);
	b->reply->problems = sv.problems;
	b->reply->n_problems = sv.n_problems;
	b->reply->total_problems = sv.total_problems;
	b->reply->total_remarks = sv.total_remarks;
}

void reply_builder_add_problems(struct reply_builder *b)
{
	sw_autofree char *task_summary = summarize_tasks(b),
			 *node_summary = summarize_nodes(b->overview->store);
	Pb__OverviewReply *r = b->reply;

	add_survey(b);
	r->summary = r->total_problems > 0 ? sw_asprintf("%s %s", task_summary, node_summary)
					   : take_ptr(&node_summary);
	add_finished_tasks_to_summary(b);
	add_disks_to_summary(b->overview->store, r);
	add_unsaved_data_to_summary(b->overview->store, r);
	sw_autofree char *previews = previews_summarize(b->overview->store);

	msg_set_str(&r->previews, previews ?: "");
	reply_builder_name_entry_node(b);
	r->headline = r->total_problems > 0 ? format_headline(r->total_problems)
					    : take_ptr(&task_summary);
	reply_builder_describe_managers(b);
}
