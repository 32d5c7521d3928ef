/* Lists what a restored cluster still holds back, and the backups that are newer than its state. */
#include "manager/overview/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"
#include "manager/data/newer_backups.h"
#include "proto/backup/cluster_pause.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"

enum { NAMED_BACKUPS_MAX = 5 }; /* for each project */

static void add_pause(struct survey *sv, const Pb__ClusterPause *pause)
{
	Pb__Problem *problem =
		problem_new(&problem_rows[PROBLEM_CLUSTER_PAUSED], &(struct problem_words){0});

	problem->since_ms = pause->since_ms;
	problem_add_detail(problem, CLUSTER_PAUSED_PARTS " do not run, so that a rehearsal can't "
							 "disturb the original.");
	if (pause->holds_services)
		problem_add_detail(
			problem,
			"No service runs either. If \"swarmctl init\" was interrupted, "
			"run it again. To start only the services, run: " CLUSTER_START_COMMAND);
	problem_add_detail(problem, "Resume it only if the original is gone for good.");
	survey_add(sv, problem);
}

static void add_held_stack(struct survey *sv, const Pb__Stack *stack)
{
	Pb__Problem *problem = problem_new(&problem_rows[PROBLEM_PROJECT_HELD],
					   &(struct problem_words){.project = stack->name});

	/* Only the target knows whether there is a backup, so the next step reads its list. */
	problem_add_choice(problem, "To restore it, if it has a backup",
			   sw_asprintf("swarmctl stack restore %s", stack->name));
	problem_add_choice(problem, "To start it with the data that is there",
			   sw_asprintf(CLUSTER_START_COMMAND " %s", stack->name));
	survey_add(sv, problem);
}

static void add_unread_list(struct survey *sv, const Pb__BackupTarget *target)
{
	Pb__Problem *problem = problem_new(&problem_rows[PROBLEM_TARGET_UNLISTED],
					   &(struct problem_words){.target = target->spec->name});

	problem_add_detail(problem, "They may be newer than the state from which this cluster was "
				    "restored. The managers keep trying.");
	problem_add_sentence(problem, target->survey->error);
	problem->since_ms = target->survey->restored_ms;
	survey_add(sv, problem);
}

/* The backups that one command restores. */
struct newer_set {
	const Pb__UnseenBackup *named[NAMED_BACKUPS_MAX];
	size_t n;
	bool replaces_data;
};

static bool has_live_copy(const struct store *s, const char *name)
{
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = store_next_volume_copy(s, name, &it)) != NULL;) {
		const Pb__Node *n = store_node(s, c->node_id);

		if (!c->unchanged && n != NULL && n->state == PB__NODE_STATE__NODE_READY)
			return true;
	}
	return false;
}

static bool is_of_one_snapshot(const struct newer_set *set)
{
	for (size_t i = 0; i < set->n; i++)
		if (i == NAMED_BACKUPS_MAX ||
		    !sw_streq(set->named[i]->snapshot, set->named[0]->snapshot))
			return false;
	return *set->named[0]->snapshot != 0;
}

/* Tasks may have written since, so a restore is the next step only while no copy can be reached. */
static void advise_on_newer_set(Pb__Problem *problem, const struct newer_set *set,
				const char *restore)
{
	const Pb__UnseenBackup *first = set->named[0];
	sw_autofree char *name = member_display_name(first->member);
	sw_autofree char *label = sw_asprintf("To go without the backup of %s", name);

	if (!set->replaces_data) {
		problem_set_next_step(problem, sw_strdup(restore));
	} else {
		/* Without a snapshot, a restore may pass over this backup, or ask which one is meant. */
		sw_autofree char *exact =
			is_of_one_snapshot(set)
				? sw_asprintf("%s --snapshot %.8s", restore, first->snapshot)
				: sw_strdup(restore);

		problem_set_next_step(problem, *first->project != 0
						       ? sw_asprintf("%s --dry-run", exact)
						       : tie_command("inspect", first->member));
		problem_add_choice(problem, "To replace what is in use with the backup",
				   take_ptr(&exact));
	}
	problem_add_choice(problem, label, tie_command("forget", first->member));
}

static void add_newer_set(struct survey *sv, const Pb__BackupTarget *target, const char *command,
			  const struct newer_set *set)
{
	const Pb__UnseenBackup *first = set->named[0];
	sw_autofree char *first_name = member_display_name(first->member);
	const struct problem_words words = {.project = *first->project != 0 ? first->project
									    : first_name,
					    .target = target->spec->name};
	Pb__Problem *problem = problem_new(&problem_rows[PROBLEM_NEWER_BACKUP], &words);

	problem->since_ms = target->survey->read_ms;
	problem_add_detail(problem,
			   "This cluster was restored from a state that did not know of it.");
	for (size_t i = 0; i < set->n && i < NAMED_BACKUPS_MAX; i++) {
		sw_autofree char *name = member_display_name(set->named[i]->member);

		problem_add_detail(problem, "The backup of %s is %s old.", name,
				   age_text(sv->context->now_ms - set->named[i]->time_ms).text);
	}
	if (set->n > NAMED_BACKUPS_MAX)
		problem_add_detail(problem, "There are %zu more.", set->n - NAMED_BACKUPS_MAX);
	advise_on_newer_set(problem, set, command);
	survey_add(sv, problem);
}

static void add_newer_backups(struct survey *sv, const Pb__BackupTarget *target)
{
	struct store_tx *unchanged = store_tx_new(sv->store, 0);
	struct sw_strmap sets = {0}; /* by command */

	for (size_t i = 0; i < target->survey->n_unseen; i++) {
		const Pb__UnseenBackup *backup = target->survey->unseen[i];
		bool is_wanted = survey_has_target(sv, target) ||
				 survey_has_project(sv, backup->project) ||
				 survey_has_data(sv, backup->member);

		if (!is_wanted || !newer_backup_is_pending(unchanged, target, backup))
			continue;
		sw_autofree char *command = newer_backup_command(sv->store, target, backup);
		struct newer_set *set = sw_strmap_get(&sets, command);

		if (set == NULL) {
			set = sw_new(struct newer_set);
			sw_strmap_set(&sets, command, set);
		}
		if (set->n < NAMED_BACKUPS_MAX)
			set->named[set->n] = backup;
		set->n++;
		set->replaces_data |= has_live_copy(sv->store, backup->member);
	}
	for (size_t i = 0; i < sets.n_entries; i++)
		add_newer_set(sv, target, sets.entries[i].key, sets.entries[i].value);
	sw_strmap_fini(&sets, free);
	store_tx_free(unchanged);
}

static bool is_held_by_pause(const struct survey *sv, const Pb__ClusterPause *pause)
{
	return pause->holds_services && ordered_map_count(&sv->services) > 0;
}

void survey_restored_cluster(struct survey *sv)
{
	const struct store *s = sv->store;
	const Pb__Cluster *c = store_cluster(s);
	struct store_iter it = {0};

	if (cluster_is_paused(c) && (survey_has_cluster(sv) || is_held_by_pause(sv, c->pause)))
		add_pause(sv, c->pause);
	for (size_t i = 0; c != NULL && i < c->n_held_stack_ids; i++) {
		const Pb__Stack *stack = store_stack(s, c->held_stack_ids[i]);

		if (stack != NULL && !stack->removing && survey_has_project(sv, stack->name))
			add_held_stack(sv, stack);
	}
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;) {
		const Pb__BackupTarget *target = (const Pb__BackupTarget *)o;

		if (survey_has_target(sv, target) && newer_backups_awaits_list(target) &&
		    *target->survey->error != 0)
			add_unread_list(sv, target);
		if (target->survey != NULL)
			add_newer_backups(sv, target);
	}
}
