/* Lists what a restored cluster still holds back, and the backups that are newer than its state. */
#include "manager/overview/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/data/newer_backups.h"
#include "proto/cluster_pause.h"
#include "proto/local_data.h"
#include "proto/volume_group.h"

enum { NAMED_BACKUPS_MAX = 5 }; /* for each project */

/* These come before the lost nodes and the waiting services, which they explain. */
static Pb__Problem *add_problem(struct reply_builder *b, int64_t since_ms, char *owned_title)
{
	return problem_insert(b, PB__PROBLEM_KIND__PROBLEM_UPDATE, since_ms, owned_title);
}

static void add_pause(struct reply_builder *b, const Pb__ClusterPause *pause)
{
	Pb__Problem *problem =
		add_problem(b, pause->since_ms, sw_strdup("This restored cluster is paused"));

	problem_add_detail(problem, CLUSTER_PAUSED_PARTS " do not run, so that a rehearsal can't "
							 "disturb the original.");
	if (pause->holds_services)
		problem_add_detail(
			problem,
			"No service runs either. If \"swarmctl init\" was interrupted, "
			"run it again. To start only the services, run: " CLUSTER_START_COMMAND);
	problem_add_detail(problem, "Resume it only if the original is gone for good.");
	problem->command = sw_strdup(CLUSTER_RESUME_COMMAND);
}

static void add_held_stack(struct reply_builder *b, const Pb__Stack *stack)
{
	Pb__Problem *problem = add_problem(
		b, 0, sw_asprintf("%s is stopped, because its data is not back", stack->name));

	problem_add_detail(problem,
			   "To start it with the data that is there, run: " CLUSTER_START_COMMAND
			   " %s",
			   stack->name);
	problem->command = newer_backups_restore_command(stack->name, "");
}

static void add_unread_list(struct reply_builder *b, const Pb__BackupTarget *target)
{
	Pb__Problem *problem =
		add_problem(b, target->survey->restored_ms,
			    sw_asprintf("The backups in %s can't be listed", target->spec->name));

	problem_add_detail(problem, "They may be newer than the state from which this cluster was "
				    "restored. The managers keep trying.");
	problem_add_sentence(problem, target->survey->error);
	problem->command = sw_strdup("swarmctl backup-target ls");
}

/* The backups that one command restores. */
struct newer_set {
	const Pb__UnseenBackup *named[NAMED_BACKUPS_MAX];
	size_t n;
};

static void add_newer_set(struct reply_builder *b, const Pb__BackupTarget *target,
			  const char *command, const struct newer_set *set)
{
	const Pb__UnseenBackup *first = set->named[0];
	sw_autofree char *first_name = member_display_name(first->member);
	sw_autofree char *forget = tie_command("forget", first->member);
	Pb__Problem *problem =
		add_problem(b, target->survey->read_ms,
			    sw_asprintf("%s has a newer backup in %s",
					*first->project != 0 ? first->project : first_name,
					target->spec->name));

	problem_add_detail(problem,
			   "This cluster was restored from a state that did not know of it.");
	for (size_t i = 0; i < set->n && i < NAMED_BACKUPS_MAX; i++) {
		sw_autofree char *name = member_display_name(set->named[i]->member);

		problem_add_detail(problem, "The backup of %s is %s old.", name,
				   age_text(b->context->now_ms - set->named[i]->time_ms).text);
	}
	if (set->n > NAMED_BACKUPS_MAX)
		problem_add_detail(problem, "There are %zu more.", set->n - NAMED_BACKUPS_MAX);
	problem_add_detail(problem, "To go without %s, run: %s", first_name, forget);
	problem->command = sw_strdup(command);
}

static void add_newer_backups(struct reply_builder *b, const Pb__BackupTarget *target)
{
	struct store_tx *unchanged = store_tx_new(b->overview->store, 0);
	struct sw_strmap sets = {0}; /* by command */

	for (size_t i = 0; i < target->survey->n_unseen; i++) {
		const Pb__UnseenBackup *backup = target->survey->unseen[i];

		if (!newer_backup_is_pending(unchanged, target, backup))
			continue;
		sw_autofree char *command =
			newer_backup_command(b->overview->store, target, backup);
		struct newer_set *set = sw_strmap_get(&sets, command);

		if (set == NULL) {
			set = sw_new(struct newer_set);
			sw_strmap_set(&sets, command, set);
		}
		if (set->n < NAMED_BACKUPS_MAX)
			set->named[set->n] = backup;
		set->n++;
	}
	for (size_t i = 0; i < sets.n_entries; i++)
		add_newer_set(b, target, sets.entries[i].key, sets.entries[i].value);
	sw_strmap_fini(&sets, free);
	store_tx_free(unchanged);
}

void reply_builder_add_restored_cluster(struct reply_builder *b)
{
	const struct store *s = b->overview->store;
	const Pb__Cluster *c = store_cluster(s);
	struct store_iter it = {0};

	if (cluster_is_paused(c))
		add_pause(b, c->pause);
	for (size_t i = 0; c != NULL && i < c->n_held_stack_ids; i++) {
		const Pb__Stack *stack = store_stack(s, c->held_stack_ids[i]);

		if (stack != NULL && !stack->removing)
			add_held_stack(b, stack);
	}
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;) {
		const Pb__BackupTarget *target = (const Pb__BackupTarget *)o;

		if (newer_backups_awaits_list(target) && *target->survey->error != 0)
			add_unread_list(b, target);
		if (target->survey != NULL)
			add_newer_backups(b, target);
	}
}
