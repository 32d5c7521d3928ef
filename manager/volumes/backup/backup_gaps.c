#include "manager/volumes/backup/backup_gaps.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/memory_data.h"
#include "manager/volumes/members.h"
#include "proto/backup/backup_command.h"
#include "proto/data/data_mark.h"
#include "proto/service_state.h"

static void add_gap(struct backup_gaps *gaps, struct backup_gap owned_gap)
{
	sw_grow(gaps->items, gaps->cap, gaps->n + 1);
	gaps->items[gaps->n++] = owned_gap;
}

void backup_gaps_fini(struct backup_gaps *gaps)
{
	for (size_t i = 0; i < gaps->n; i++) {
		free(gaps->items[i].name);
		free(gaps->items[i].text);
		free(gaps->items[i].advice);
	}
	free(gaps->items);
	*gaps = (struct backup_gaps){0};
}

/* ---- mounts ---- */

static bool needs_backup(const Pb__Service *s, const Pb__Mount *m)
{
	return !m->read_only && !data_mark_is_disposable(s->spec, m) &&
	       (!m->cache || data_mark_is_falsely_external(s->spec, m));
}

static bool has_option(const Pb__Mount *m, const char *key, const char *value)
{
	sw_autostrv char **values =
		sw_strv_split(msg_kv_get(m->driver_opts, m->n_driver_opts, key) ?: "", ',');

	return sw_strv_has(values, value);
}

struct reason {
	const char *why, *remedy; /* both NULL if there is no gap */
};

/* For the volumes that are no ties. */
static struct reason judge_untracked(const Pb__Mount *m)
{
	if (m->type != PB__MOUNT_TYPE__MOUNT_VOLUME || m->project != NULL)
		return (struct reason){0};
	if (m->cache)
		return (struct reason){
			"it is marked as external (x-shared), but is on a node's own disk",
			"replace that mark with \"" DATA_MARK_KEY ": many-writers\""};
	if (strstr(m->source, "{{") != NULL && strstr(m->source, ".Node") != NULL)
		return (struct reason){"its name differs from node to node", "give it one name"};
	bool has_driver = *m->driver != 0 && !sw_streq(m->driver, "local");
	bool is_path = has_option(m, "o", "bind") || has_option(m, "o", "rbind") ||
		       sw_skip_prefix(msg_kv_get(m->driver_opts, m->n_driver_opts, "device") ?: "",
				      "/dev/") != NULL;
	bool keeps_nothing = has_option(m, "type", "tmpfs") || has_option(m, "type", "ramfs") ||
			     has_option(m, "o", "ro");

	if (has_driver || (m->n_driver_opts > 0 && !is_path && !keeps_nothing))
		return (struct reason){"it has a driver or driver options", "use a plain volume"};
	return (struct reason){0};
}

static struct reason judge_tie(const struct store_tx *tx, const Pb__Stack *stack,
			       const Pb__Service *s, const Pb__Mount *m, const struct tie *tie)
{
	if (tie->hold == HOLD_NONE)
		return (struct reason){0};
	if (service_is_global(s))
		return (struct reason){"a global service has other files on each node",
				       "make the service replicated"};
	if (copies_find_group(tx, tie->name) != NULL)
		return (struct reason){0};
	if (m->project == NULL && m->n_driver_opts > 0)
		return (struct reason){"it has driver options", "use a plain volume"};
	if (!member_name_is_valid(tie->name))
		return (struct reason){"it is a path on the host",
				       "use a named volume, or run \"swarmctl volume take-over\" "
				       "once it has files"};
	if (m->project != NULL && m->project->is_file && members_why_no_file(tx, stack) != NULL)
		return (struct reason){members_why_no_file(tx, stack), "mount its directory"};
	return (struct reason){0};
}

char *backup_gaps_name_volume(const Pb__Service *s, const Pb__Mount *m)
{
	return *m->source != 0 ? sw_strdup(m->source)
			       : sw_asprintf("%s:%s", s->spec->name, m->target);
}

char *backup_gaps_name_untracked(const Pb__Service *s, const Pb__Mount *m)
{
	return needs_backup(s, m) && judge_untracked(m).why != NULL ? backup_gaps_name_volume(s, m)
								    : NULL;
}

static void add_mount(const struct store_tx *tx, const Pb__Stack *stack, const Pb__Service *s,
		      size_t index, struct backup_gaps *gaps)
{
	const Pb__Mount *m = s->spec->task->container->mounts[index];

	if (!needs_backup(s, m))
		return;
	sw_auto(ties) struct ties ties = ties_of_mount(s, 1, index);
	struct reason reason =
		ties.n > 0 ? judge_tie(tx, stack, s, m, ties.items) : judge_untracked(m);

	if (reason.why == NULL)
		return;
	char *name = ties.n > 0 ? sw_strdup(ties.items->name) : backup_gaps_name_volume(s, m);
	sw_autofree char *shown = member_display_name(name);
	bool may_be_external =
		!m->cache && m->project == NULL &&
		(m->type == PB__MOUNT_TYPE__MOUNT_BIND || m->n_driver_opts > 0 || *m->driver != 0);

	add_gap(gaps,
		(struct backup_gap){
			name,
			sw_asprintf("the backups of %s will leave out %s, because %s",
				    s->spec->name, shown, reason.why),
			sw_asprintf("%s. If it needs no backup, make the mount at %s read-only, or "
				    "give "
				    "it \"" DATA_MARK_KEY ": disposable\"%s",
				    reason.remedy, m->target,
				    may_be_external
					    ? "; if it is stored elsewhere, \"" DATA_MARK_KEY
					      ": external\""
					    : ""),
			ties.n > 0});
}

/* ---- memory ---- */

static void add_memory(const Pb__Service *s, struct backup_gaps *gaps)
{
	struct unsaved_memory memory;

	if (!memory_data_find_unsaved(s, &memory))
		return;
	add_gap(gaps,
		(struct backup_gap){
			sw_asprintf("the memory of %s", s->spec->name),
			sw_asprintf(
				"the backups of %s will lack what %s has only in memory%s",
				s->spec->name, memory.product,
				memory.may_be_configured
					? ", unless its own configuration has \"appendonly yes\""
					: ""),
			sw_asprintf(
				"give the service \"" BACKUP_COMMAND_KEY
				": %s -e save\", or start it with \"--appendonly yes\". If it is "
				"only a cache, mount a volume at /data with \"" DATA_MARK_KEY
				": disposable\"",
				memory.client)});
}

struct backup_gaps backup_gaps_of_service(const struct store_tx *tx, const Pb__Stack *stack,
					  const Pb__Service *s)
{
	struct backup_gaps gaps = {0};

	if (s->one_off)
		return gaps;
	for (size_t i = 0; i < s->spec->task->container->n_mounts; i++)
		add_mount(tx, stack, s, i, &gaps);
	add_memory(s, &gaps);
	return gaps;
}
