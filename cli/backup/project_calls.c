#include "cli/backup/project_calls.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

enum { TARGETS_MAX = 16 };

static int list_in(struct client *client, const struct reporter *out, const char *stack,
		   const char *target, Pb__StackBackupsReply **ret, struct sw_error *err)
{
	Pb__StackBackupRequest request = PB__STACK_BACKUP_REQUEST__INIT;
	int rc;

	request.stack = (char *)stack;
	request.target = (char *)target;
	rc = client_call(client, METHOD_StackBackups, &request.base, ret, err);
	for (size_t i = 0; rc == 0 && i < (*ret)->n_warnings; i++)
		reporter_warn(out, "%s", (*ret)->warnings[i]);
	return rc;
}

static void add_targets(Pb__BackupItem *const *items, size_t n, char ***targets)
{
	for (size_t i = 0; i < n && sw_strv_len(*targets) < TARGETS_MAX; i++)
		if (*items[i]->target != 0 && !sw_strv_has(*targets, items[i]->target))
			*targets = sw_strv_add(*targets, items[i]->target);
}

/* Moves another target's snapshots into the list. Each target's stay in their order. */
static void merge_lists(Pb__StackBackupsReply *list, Pb__StackBackupsReply *other)
{
	size_t n = list->n_snapshots + other->n_snapshots;
	Pb__BackupSnapshot **merged = sw_new_n(Pb__BackupSnapshot *, n + 1);

	for (size_t i = 0, k = 0; i + k < n;) {
		bool is_own_next = k == other->n_snapshots ||
				   (i < list->n_snapshots &&
				    list->snapshots[i]->time_ms <= other->snapshots[k]->time_ms);

		merged[i + k] = is_own_next ? list->snapshots[i] : other->snapshots[k];
		i += is_own_next;
		k += !is_own_next;
	}
	free(list->snapshots);
	list->snapshots = merged;
	list->n_snapshots = n;
	other->n_snapshots = 0;
}

int project_list_backups(struct client *client, const struct reporter *out, const char *stack,
			 const char *target, Pb__StackBackupsReply **ret, struct sw_error *err)
{
	sw_autostrv char **others = NULL;
	int rc = list_in(client, out, stack, target ?: "", ret, err);

	if (rc != 0 || target != NULL)
		return rc;
	Pb__StackBackupsReply *list = *ret;
	sw_autofree char *first =
		sw_strdup(list->n_snapshots > 0 ? list->snapshots[0]->target : "");

	add_targets(list->data, list->n_data, &others);
	for (size_t i = list->n_snapshots; i-- > 0;) {
		const Pb__ProjectPoint *point = list->snapshots[i]->point;

		if (point != NULL)
			add_targets(point->absent, point->n_absent, &others);
	}
	for (size_t i = 0; others != NULL && others[i] != NULL; i++) {
		sw_automsg Pb__StackBackupsReply *more = NULL;
		struct sw_error why;

		if (sw_streq(others[i], first))
			continue;
		/* A restore then names the data that it can't find. */
		if (list_in(client, out, stack, others[i], &more, &why) != 0)
			reporter_warn(out, "can't list the backups in %s: %s", others[i], why.msg);
		else
			merge_lists(list, more);
	}
	return 0;
}

struct utc_text utc_text(int64_t time_ms)
{
	struct utc_text utc;
	char text[32];

	sw_time_rfc3339(time_ms, text);
	snprintf(utc.text, sizeof utc.text, "%.10s %.8s UTC", text, text + 11);
	return utc;
}
