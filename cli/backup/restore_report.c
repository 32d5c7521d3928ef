#include "cli/backup/restore_report.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/output/table.h"
#include "cli/output/terminal.h"
#include "proto/data/volume_group.h"

/* ---- the table ---- */

/* The minute and the short ID are enough to find the backup in `stack backups`. */
static json_t *describe_backup(const Pb__BackupSnapshot *s)
{
	if (s == NULL)
		return json_string("none");
	return json_sprintf("%.16s %.8s", utc_text(s->time_ms).text, s->id);
}

static json_t *describe_choice(const struct restore_row *row)
{
	if (row->action == ROW_STAYS)
		return json_string("stays as it is");
	/* A name with a leading slash is a project's folder, which gets the sent files again. */
	if (row->action != ROW_RESTORED && *row->data.name == '/')
		return json_string("as the project sends it");
	if (row->action != ROW_RESTORED)
		return json_string("starts empty");
	bool is_newest = row->newest != NULL && sw_streq(row->chosen->id, row->newest->id);
	sw_autojson json_t *choice =
		is_newest ? json_string("the same") : describe_backup(row->chosen);

	return json_sprintf("%s%s", json_string_value(choice) ?: "",
			    *row->saved.command_failure != 0 ? " (incomplete)" : "");
}

/* Backups from before release 0.6 do not record the image. */
static json_t *describe_writer(const struct restore_row *row)
{
	if (row->action != ROW_RESTORED)
		return json_string("");
	if (restore_row_changes_image(row))
		return json_sprintf("%s (now %s)", row->saved.image, row->present_image);
	return json_string(*row->saved.image != 0 ? row->saved.image : "not recorded");
}

static json_t *make_row(const struct restore_row *row)
{
	sw_autofree char *name = restore_row_display_name(row);

	return json_pack("{so?, so?, so?, so?}", "Data", json_string(name), "NewestBackup",
			 describe_backup(row->newest), "Chosen", describe_choice(row), "WrittenBy",
			 describe_writer(row));
}

void restore_report_print(const struct reporter *out, struct restore_table *const *tables, size_t n)
{
	static const char format[] =
		"table {{.Data}}\t{{.NewestBackup}}\t{{.Chosen}}\t{{.WrittenBy}}";
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 22);
	sw_autojson json_t *rows = json_array();
	struct sw_error err;

	/* A claimed row is shown once, for the project that restores it. */
	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < tables[i]->n_rows; k++)
			if (tables[i]->rows[k].action != ROW_CLAIMED)
				json_array_append_new(rows, make_row(&tables[i]->rows[k]));
	if (json_array_size(rows) == 0)
		return;
	/* The table only informs, so a failure to show it does not stop the restore. */
	if (table_render_whole(rows, format, terminal_width_of(out->out), &text, &err) != 0)
		reporter_warn(out, "can't show which backups were chosen: %s", err.msg);
	fputs(sw_buf_str(&text), out->out);
	fflush(out->out);
}

/* ---- sentences about a row ---- */

char *restore_report_passed_over(const struct restore_row *row)
{
	const Pb__BackupSnapshot *s = row->passed_over;
	sw_autofree char *name = restore_row_display_name(row);

	if (s == NULL || row->action == ROW_CLAIMED)
		return NULL;
	return sw_asprintf("%s has a newer backup, %.8s of %s, which is passed over because %s",
			   name, s->id, utc_text(s->time_ms).text,
			   s->is_undone ? "an undo has set its data aside"
					: "it would not match the rest of the project");
}

char *restore_report_other_image(const struct restore_row *row)
{
	sw_autofree char *name = restore_row_display_name(row);

	if (!restore_row_changes_image(row))
		return NULL;
	return sw_asprintf("the backup of %s was written by %s, but its service has the image %s "
			   "now, which may refuse those files or convert them",
			   name, row->saved.image, row->present_image);
}

char *restore_report_outdated(const struct restore_row *row)
{
	sw_autofree char *name = restore_row_display_name(row);

	if (!restore_row_is_outdated(row))
		return NULL;
	return sw_asprintf(
		"%s comes from the older snapshot %.8s, because no backup of it was found in %s",
		name, row->chosen->id, row->absent->target);
}

char *restore_report_incomplete(const struct restore_table *t, const struct restore_row *row)
{
	const char *failure = row->saved.command_failure;
	const Pb__BackupSnapshot *complete = row->last_complete;

	if (row->action != ROW_RESTORED || *failure == 0)
		return NULL;
	for (const struct restore_row *other = t->rows; other < row; other++)
		if (other->action == ROW_RESTORED &&
		    sw_streq(other->saved.command_failure, failure))
			return NULL;
	sw_autofree char *name = restore_row_display_name(row);
	sw_autofree char *way_out =
		complete == NULL
			? sw_strdup("No earlier backup of it is complete")
			: sw_asprintf("For the last complete one, of %s, add \"--snapshot %.8s\"",
				      utc_text(complete->time_ms).text, complete->id);

	return sw_asprintf("the backup of %s is incomplete (%s). %s", name, failure, way_out);
}

char *restore_report_no_backup(const struct restore_row *row)
{
	sw_autofree char *name = restore_row_display_name(row);

	if (row->action != ROW_STAYS && row->action != ROW_EMPTIED)
		return NULL;
	return sw_asprintf("there is no backup of %s from that time", name);
}

/* Swarm never writes over a host's own folder, so the user must hear that it is not restored. */
void restore_report_own_paths(const struct reporter *out, const Pb__VolumeStatusReply *status)
{
	const Pb__GroupOperation *op = group_operation(status->group);

	for (size_t i = 0; i < op->n_own_paths; i++)
		reporter_warn(
			out,
			"%s has a folder of its own at %s, which the restore has not changed. "
			"What tasks have written there since the backup is still in that "
			"folder, and not in \"swarmctl volume ls\"",
			status->primary, op->own_paths[i]);
}
