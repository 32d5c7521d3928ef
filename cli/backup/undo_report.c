#include "cli/backup/undo_report.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/backup/saved_release.h"
#include "cli/output/human.h"
#include "cli/output/plan.h"
#include "cli/output/table.h"
#include "cli/output/terminal.h"
#include "cli/output/two_sets.h"
#include "proto/data/volume_group.h"
#include "proto/deploy/missing_parts.h"
#include "proto/msg.h"

#include <inttypes.h>

static int64_t instant_of(const Pb__DataChange *e)
{
	return e->n_backups > 0 ? e->backups[0]->instant_ms : e->created_ms;
}

static void print_heading(const struct undo *u)
{
	const Pb__StackUndoReply *plan = u->plan;
	const Pb__DataChange *e = plan->entry;
	FILE *f = u->out->out;

	fprintf(f, "This returns %s to %s, just before d%" PRIu64, u->stack,
		utc_text(instant_of(e)).text, e->number);
	if (plan->generation != 0)
		fprintf(f, ", and to generation %" PRIu64 ".\n", plan->generation);
	else if (*plan->release != 0)
		fputs(", and to the release of that time, from a backup target.\n", f);
	else
		fputs(plan->is_deployed ? ". The release stays as it is.\n" : ".\n", f);
}

/* ---- the data ---- */

static char *describe_files(struct client *client, const char *name, uint64_t node_id)
{
	Pb__DataSet set = PB__DATA_SET__INIT;

	set.name = (char *)name;
	set.node_id = node_id;
	const struct measurement m = data_set_measure(client, &set);

	if (sw_streq(m.size, "?"))
		return sw_strdup("unknown");
	if (sw_streq(m.size, "empty"))
		return sw_strdup("empty");
	return sw_asprintf("%s, written %s", m.size, m.last_write);
}

static char *describe_return(const struct undo *u, const Pb__UndoneData *row)
{
	bool changes_node = row->from_node_id != row->node_id;

	if (row->action == PB__UNDO_ACTION__UNDO_STAYS)
		return sw_strdup("stays as it is");
	if (row->action == PB__UNDO_ACTION__UNDO_EMPTIES)
		return sw_strdup(*row->name == '/' ? "as in the project's folder" : "empty");
	if (row->action == PB__UNDO_ACTION__UNDO_RESTORES)
		return sw_asprintf("backup %.8s%s%s", row->from, changes_node ? " on " : "",
				   changes_node ? row->from_node : "");
	sw_autofree char *kept = member_display_name(row->from);
	sw_autofree char *files = describe_files(u->client, row->from, row->from_node_id);

	return sw_asprintf("%s%s%s (%s)", kept, changes_node ? " on " : "",
			   changes_node ? row->from_node : "", files);
}

static void print_table(const struct undo *u)
{
	static const char format[] = "table {{.Data}}\t{{.Now}}\t{{.ReturnsTo}}";
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 22);
	sw_autojson json_t *rows = json_array();
	FILE *f = u->out->out;
	struct sw_error err;

	for (size_t i = 0; i < u->plan->n_data; i++) {
		const Pb__UndoneData *row = u->plan->data[i];
		sw_autofree char *now = describe_files(u->client, row->name, row->node_id);
		sw_autofree char *then = describe_return(u, row);

		json_array_append_new(rows,
				      json_pack("{so?, ss, so?}", "Data", json_string(row->shown),
						"Now", now, "ReturnsTo", json_string(then)));
	}
	if (table_render_whole(rows, format, terminal_width_of(f), &text, &err) == 0)
		fputs(sw_buf_str(&text), f);
	else
		fprintf(f, "The data can't be shown: %s\n", err.msg);
}

static bool has_staying_data(const Pb__StackUndoReply *plan)
{
	for (size_t i = 0; i < plan->n_data; i++)
		if (plan->data[i]->action == PB__UNDO_ACTION__UNDO_STAYS)
			return true;
	return false;
}

/* ---- the release ---- */

static bool returns_data(const Pb__StackUndoReply *plan, const char *name)
{
	for (size_t i = 0; i < plan->n_data; i++)
		if (plan->data[i]->action != PB__UNDO_ACTION__UNDO_STAYS &&
		    member_contains(plan->data[i]->name, name))
			return true;
	return false;
}

/* The leader has judged the earlier release on the present data, which it never gets to see. */
static void drop_risks_of_returning_data(const Pb__StackUndoReply *plan, Pb__RiskReport *report)
{
	size_t n_left = 0;

	for (size_t i = 0; i < report->n_risks; i++) {
		Pb__Risk *risk = report->risks[i];

		if (*risk->data != 0 && returns_data(plan, risk->data))
			msg_free(&risk->base);
		else
			report->risks[n_left++] = risk;
	}
	report->n_risks = n_left;
}

/* The heading has said more than those, except about what the undo does not take back. */
static void drop_notes_of_rollback(Pb__StackApplyReply *deploy)
{
	size_t n_left = 0;

	for (size_t i = 0; i < deploy->n_notes; i++) {
		if (sw_skip_prefix(deploy->notes[i], PHRASE_KEEPING) != NULL)
			deploy->notes[n_left++] = deploy->notes[i];
		else
			free(deploy->notes[i]);
	}
	deploy->n_notes = n_left;
}

static void print_release(const struct undo *u, Pb__StackApplyReply *deploy)
{
	if (deploy->risk_report != NULL)
		drop_risks_of_returning_data(u->plan, deploy->risk_report);
	saved_release_drop_remedies(deploy->risk_report);
	drop_notes_of_rollback(deploy);
	plan_print(u->out, deploy,
		   (struct plan_style){.source = "that release", .shortens_digests = true});
	for (size_t i = 0; i < u->plan->n_later; i++) {
		const Pb__StackGeneration *g = u->plan->later[i];

		fprintf(u->out->out,
			"Generation %" PRIu64 ", which %s deployed %s ago, is taken back too.\n",
			g->generation, *g->actor != 0 ? g->actor : "somebody",
			age_text(sw_wall_ms() - g->created_ms).text);
	}
}

void undo_report_print(const struct undo *u, Pb__StackApplyReply *deploy)
{
	const Pb__StackUndoReply *plan = u->plan;
	FILE *f = u->out->out;

	print_heading(u);
	print_table(u);
	if (deploy != NULL)
		print_release(u, deploy);
	fprintf(f, "What was written since then (%s) is set aside and kept, but not merged.\n",
		age_text(sw_wall_ms() - instant_of(plan->entry)).text);
	fflush(f);
	if (has_staying_data(plan))
		reporter_warn(u->out,
			      "the data that stays as it is has its later writes, so it may "
			      "not match the rest");
	for (size_t i = 0; i < plan->n_doubts; i++)
		reporter_warn(u->out, "%s", plan->doubts[i]);
}
