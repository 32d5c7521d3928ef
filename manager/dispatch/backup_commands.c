#include "manager/dispatch/backup_commands.h"

#include "manager/scope/gifts.h"
#include "proto/container.h"
#include "proto/msg.h"

/*
 * A project's key may have written the command. Its deploy was checked against the present spec, but a
 * task of an earlier one may have more rights, so that task gets the same check as for an exec.
 */
static int check_rights(const struct store *store, const Pb__Service *s, const Pb__Task *t,
			struct sw_error *err)
{
	const char *project = msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL);
	bool has_had_key = project != NULL && gifts_of(store, project) != NULL;

	if (!has_had_key || t->revision_id == s->revision_id)
		return 0;
	return gifts_check_task(store, t, err);
}

void backup_commands_add_to_assignment(const struct store *store, const Pb__Service *s,
				       const Pb__Task *t, Pb__TaskAssignment *a)
{
	struct sw_error err;

	/* Like the health check, the command expects the service's own program. */
	if (s->spec->before_backup == NULL || s->one_off)
		return;
	if (check_rights(store, s, t, &err) == 0) {
		a->before_backup = msg_clone_of(Pb__BackupCommand, s->spec->before_backup);
		return;
	}
	a->before_backup = msg_new(&pb__backup_command__descriptor);
	msg_set_str(&a->before_backup_refusal, err.msg);
}

bool backup_commands_differ(const Pb__Service *old, const Pb__Service *updated)
{
	if (old == NULL || updated == NULL)
		return false;
	const Pb__BackupCommand *a = old->spec->before_backup, *b = updated->spec->before_backup;

	if (a == NULL || b == NULL)
		return a != b;
	return old->revision_id != updated->revision_id || !msg_equal(&a->base, &b->base);
}
