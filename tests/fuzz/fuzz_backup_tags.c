// links: proto
// seeds: strings tests/unit/test_backup_choice.c
// mutations: 8000
/*
 * Fuzzes the tags of a snapshot, one on each line, and the choice of a backup from such snapshots. An
 * empty line begins the next snapshot.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_tags.h"
#include "proto/backup/restore_table.h"
#include "proto/msg.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

enum { INPUT_MAX_BYTES = 4096 };

static void check_tags_have_no_commas(const Pb__BackupSnapshot *s)
{
	sw_autostrv char **tags = backup_tags_write(s, 1);

	for (char **tag = tags; *tag != NULL; tag++)
		if (strchr(*tag, ',') != NULL)
			__builtin_trap();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	sw_autofree char *text = sw_strndup((const char *)data, n < INPUT_MAX_BYTES ? n : 0);
	sw_autostrv char **lines = sw_strv_split(text, '\n');
	sw_automsg Pb__StackBackupsReply *list = msg_new(&pb__stack_backups_reply__descriptor);
	const struct backup_wish wish = {"shop", .until_ms = INT64_MAX, .is_project = true};
	sw_auto(restore_table) struct restore_table table = {0};
	sw_automsg Pb__StackRestoreRequest *request =
		msg_new(&pb__stack_restore_request__descriptor);
	int64_t rank = 0;

	for (char **line = lines; *line != NULL; line++) {
		if (line == lines || **line == 0)
			msg_add(&list->snapshots, &list->n_snapshots,
				msg_new(&pb__backup_snapshot__descriptor));
		backup_tags_read(*line, list->snapshots[list->n_snapshots - 1], &rank);
	}
	for (size_t i = 0; i < list->n_snapshots; i++)
		check_tags_have_no_commas(list->snapshots[i]);
	if (restore_table_make(list, &wish, &table, &(struct sw_error){0}) == 0)
		restore_table_add_sources(&table, request);
	return 0;
}
