#include "manager/control/backup/deploy_backup.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/backup/saved_points.h"
#include "manager/volumes/restore/restore_scope.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/deploy/plan.h"
#include "proto/msg.h"
#include "proto/service_state.h"

/* ---- the key ---- */

static Pb__VolumePolicy *find_default_policy(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_volume_policies; i++)
		if (spec->volume_policies[i]->is_default)
			return spec->volume_policies[i];
	return NULL;
}

/* Returns x-swarm-backup if it has "before: deploy", or else NULL. */
static const Pb__BackupPolicy *key_of(const Pb__VolumePolicy *defaults)
{
	const Pb__BackupPolicy *backup = defaults != NULL ? defaults->backup : NULL;

	return backup != NULL && backup->before_deploy ? backup : NULL;
}

bool deploy_backup_keep_key(const struct store *s, Pb__StackSpec *spec)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, spec->name);
	const Pb__BackupPolicy *deployed = key_of(members_default_policy(stack));
	Pb__VolumePolicy *defaults = find_default_policy(spec);

	if (deployed == NULL || key_of(defaults) != NULL)
		return false;
	if (defaults == NULL) {
		defaults = msg_new(&pb__volume_policy__descriptor);
		defaults->is_default = true;
		defaults->max_pause_ms = members_default_policy(stack)->max_pause_ms;
		msg_add(&spec->volume_policies, &spec->n_volume_policies, defaults);
	}
	if (defaults->backup == NULL)
		defaults->backup = msg_clone_of(Pb__BackupPolicy, deployed);
	defaults->backup->before_deploy = true;
	return true;
}

/* ---- which deploys take a backup ---- */

/* Any program may migrate as it starts, even one that mounts nothing. */
static bool gives_other_task_spec(const struct store_change *c)
{
	const Pb__Service *old = (const Pb__Service *)c->old, *new = (const Pb__Service *)c->new;

	if (new == NULL || new->removing || new->one_off)
		return false;
	return old == NULL || !msg_equal(&old->spec->task->base, &new->spec->task->base) ||
	       (service_is_owed(new) && new->must_start);
}

static bool changes_a_task_spec(const struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);)
		if (gives_other_task_spec(&c))
			return true;
	return false;
}

static bool runs_new_image(const struct deployment *d, const struct store_tx *before)
{
	const Pb__ServiceSpec *one_off = d->terms.one_off;
	const Pb__Stack *stack = project_find_deployed(before, d->spec->name);
	struct store_iter it = {0};

	if (one_off == NULL || one_off->task == NULL || one_off->task->container == NULL)
		return false;
	for (const Pb__Service *s; (s = project_next_service(before, stack, &it)) != NULL;)
		if (sw_streq(s->spec->task->container->image, one_off->task->container->image))
			return false;
	return true;
}

/* A deploy that returns to a volume which was left behind may migrate that one. */
static void add_returning_data(const struct deployment *d, const struct store_tx *before,
			       char ***data)
{
	sw_autostrv char **mounted = NULL;
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(d->tx, PB__KIND__KIND_SERVICE, &it, &c);)
		if (gives_other_task_spec(&c))
			project_add_data_of(before, (const Pb__Service *)c.new, &mounted);
	for (size_t i = 0; mounted != NULL && mounted[i] != NULL; i++) {
		sw_autofree char *others =
			restore_scope_name_others(before, mounted[i], d->spec->name);

		if (others == NULL && !sw_strv_has(*data, mounted[i]))
			*data = sw_strv_add(*data, mounted[i]);
	}
}

/* ---- the check ---- */

static void ask_for_backup(struct deployment *d, const char *target, char *const *returning)
{
	Pb__RiskReport *report = d->review.report;

	for (char *const *name = returning; *name != NULL; name++)
		msg_add_str(&report->returning_data, &report->n_returning_data, *name);
	report->wants_backup = true;
	msg_set_str(&report->backup_target, target);
	if (d->request->dry_run)
		msg_add(&d->reply->notes, &d->reply->n_notes,
			sw_asprintf("The data would be backed up to %s first", target));
}

static void add_entry(struct deployment *d, const struct saved_points *points)
{
	const struct undo_log_change change = {d->spec->name, PB__DATA_CHANGE_KIND__CHANGE_DEPLOY,
					       .actor = ""};
	Pb__DataChange *e = undo_log_need_entry(d->tx, &change);

	for (size_t i = 0; i < points->n_items; i++)
		msg_add(&e->backups, &e->n_backups, msg_clone(&points->items[i]->base));
	if (d->terms.one_off != NULL)
		msg_set_str(&e->one_off, d->terms.one_off->name);
}

/* A call that is repeated after a lost reply has nothing left to change, but must learn its entry. */
static bool repeats_last_entry(struct deployment *d, const struct saved_points *points)
{
	const Pb__DataChange *last = NULL;

	if (points->n_runs > 0 && !changes_a_task_spec(d->tx))
		last = undo_log_find(d->store, d->spec->name, 0);
	if (last == NULL || !saved_points_are_of_entry(points, last))
		return false;
	d->reply->data_change = msg_clone_of(Pb__DataChange, last);
	return true;
}

static int check_points(struct deployment *d, struct saved_points *points, struct sw_error *err)
{
	if (repeats_last_entry(d, points))
		return 0;
	if (!changes_a_task_spec(d->tx) && !runs_new_image(d, points->tx))
		return 0;
	sw_autostrv char **data = project_list_data(points->tx, d->spec->name);
	size_t n_in_use = sw_strv_len(data);

	add_returning_data(d, points->tx, &data);
	if (data == NULL)
		return 0;
	if (!d->terms.takes_backups && !d->request->dry_run)
		return sw_fail(
			err, SW_EPRECOND,
			"nothing was changed: %s has \"before: deploy\" in its x-swarm-backup, "
			"and this caller can't take that backup. Deploy with swarmctl",
			d->spec->name);
	struct sw_error why;
	int rc = saved_points_find(points, data, &why);

	if (rc == SW_EPRECOND)
		return sw_fail(err, rc,
			       "nothing was deployed, because the backup before it has failed: %s. "
			       "To deploy without one, add --no-backup",
			       why.msg);
	if (rc != 0)
		ask_for_backup(d, points->target, data + n_in_use);
	else
		add_entry(d, points);
	return 0;
}

int deploy_backup_check(struct deployment *d, struct sw_error *err)
{
	const Pb__BackupPolicy *stored = key_of(members_default_policy(d->old));
	const Pb__VolumePolicy *defaults = find_default_policy(d->spec);

	if (d->is_rollback || d->is_release || d->terms.skips_backup)
		return 0;
	if (stored == NULL && key_of(defaults) == NULL)
		return 0;
	/* The deploy may be the one that leaves a broken target, so the files' settings come first. */
	const Pb__BackupPolicy *policy = (defaults != NULL ? defaults->backup : NULL) ?: stored;
	const Pb__VolumePolicy *present = members_default_policy(d->old);
	bool runs_per_node =
		present != NULL && present->backup != NULL && present->backup->instant_per_node;
	struct store_tx *before = store_tx_new(d->store, store_tx_now(d->tx));
	struct saved_points points = {before,
				      d->spec->name,
				      policy->target,
				      .allows_apart = policy->instant_per_node || runs_per_node,
				      .runs = d->terms.backup_runs,
				      .n_runs = d->terms.n_backup_runs};
	int rc = check_points(d, &points, err);

	saved_points_fini(&points);
	store_tx_free(before);
	return rc;
}

static uint64_t find_new_generation_id(const struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c;
	     store_tx_next_change(tx, PB__KIND__KIND_STACK_GENERATION, &it, &c);)
		if (c.old == NULL && c.new != NULL)
			return c.id;
	return 0;
}

void deploy_backup_report_entry(struct deployment *d)
{
	const Pb__DataChange *made = undo_log_find_new(d->tx);

	if (made == NULL || d->request->dry_run)
		return;
	Pb__DataChange *e = store_tx_edit(d->tx, PB__KIND__KIND_DATA_CHANGE, made->id);

	e->new_generation_id = find_new_generation_id(d->tx);
	msg_cleanup(&d->reply->data_change);
	d->reply->data_change = msg_clone_of(Pb__DataChange, e);
	const Pb__DataChange *first_bad = undo_log_find_first_bad(d->tx, e);

	d->reply->first_bad_change = first_bad != NULL ? first_bad->number : 0;
}

/* ---- other changes ---- */

/* The first such entry has the data as that generation left it, or as a later one did. */
static const Pb__DataChange *find_first_entry_since(const struct store *s,
						    const Pb__StackGeneration *target)
{
	const Pb__DataChange *first = NULL;
	struct store_iter it = {0};

	for (const Pb__DataChange *e;
	     (e = store_next_data_change(s, target->spec->name, &it)) != NULL;) {
		bool is_later =
			e->created_ms > target->created_ms && e->generation >= target->generation;
		bool is_given_up = is_later && e->n_backups > 0;

		if (is_given_up && (first == NULL || e->number < first->number))
			first = e;
	}
	return first;
}

void deploy_backup_note_rollback(struct deployment *d)
{
	const struct rights *caller = d->control->writer;
	const Pb__DataChange *e = find_first_entry_since(d->store, d->target);
	sw_autofree char *command = e != NULL ? undo_view_advise_undo(d->store, e) : NULL;

	if (command == NULL)
		return;
	if (caller == NULL || !caller->is_scoped)
		d->reply->first_bad_change = e->number;
	msg_add(&d->reply->notes, &d->reply->n_notes,
		sw_asprintf(
			"The data stays as it is. To also return it to the backup before d%llu, "
			"and set the later writes aside, %s: %s",
			(unsigned long long)e->number,
			caller != NULL && caller->is_scoped ? "a full operator can run" : "run",
			command));
}

void deploy_backup_warn(const struct store_tx *tx, char ***warnings, size_t *n_warnings)
{
	sw_autostrv char **warned = NULL;
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		if (!gives_other_task_spec(&c))
			continue;
		const Pb__Stack *stack =
			store_stack(store_tx_get_store(tx), ((const Pb__Service *)c.new)->stack_id);

		if (key_of(members_default_policy(stack)) == NULL ||
		    sw_strv_has(warned, stack->name))
			continue;
		warned = sw_strv_add(warned, stack->name);
		msg_add(warnings, n_warnings,
			sw_asprintf(
				"no backup was taken first: the \"before: deploy\" of %s applies "
				"only to deploys of its files",
				stack->name));
	}
}
