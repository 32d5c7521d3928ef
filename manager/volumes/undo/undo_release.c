#include "manager/volumes/undo/undo_release.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/restore/joint_restore.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <stdlib.h>

bool undo_release_changes(const Pb__StackUndoReply *reply)
{
	return reply->generation != 0 || *reply->release != 0;
}

/* Returns a piece whose service has got another `image` line since, or NULL. */
static const Pb__ReplacedData *find_other_image(const struct store_tx *tx, const Pb__Stack *stack,
						const Pb__DataChange *entry)
{
	const Pb__BackupItem anywhere = PB__BACKUP_ITEM__INIT;

	for (size_t i = 0; i < entry->n_pieces; i++) {
		const Pb__ReplacedData *piece = entry->pieces[i];
		Pb__BackupItem earlier = anywhere;

		earlier.image = piece->image_line;
		sw_autofree char *line = project_find_image_for(tx, stack, piece->name, &earlier);

		if (*piece->image_line != 0 && *line != 0 && !sw_streq(line, piece->image_line))
			return piece;
	}
	return NULL;
}

/* A name that release 0.6 has given does not cover a `service update`, so the images are compared too. */
static bool is_still_deployed(const struct store_tx *tx, const Pb__Stack *stack,
			      const Pb__DataChange *entry)
{
	sw_autofree char *present = project_release_of(stack);

	return *entry->release != 0 && sw_streq(present, entry->release) &&
	       find_other_image(tx, stack, entry) == NULL;
}

static bool has_all_files(const struct store *s, const Pb__DataChange *entry)
{
	for (size_t i = 0; i < entry->n_file_ids; i++)
		if (store_get(s, PB__KIND__KIND_SECRET, entry->file_ids[i]) == NULL &&
		    store_get(s, PB__KIND__KIND_CONFIG, entry->file_ids[i]) == NULL)
			return false;
	return true;
}

static bool has_generation(const struct store *s, const Pb__Stack *stack,
			   const Pb__DataChange *entry)
{
	const Pb__StackGeneration *g = (const Pb__StackGeneration *)store_get(
		s, PB__KIND__KIND_STACK_GENERATION, entry->generation_id);

	return g != NULL && g->stack_id == stack->id && has_all_files(s, entry);
}

static size_t count_keeping_targets(const struct store *s)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;)
		n += ((const Pb__BackupTarget *)o)->spec->keeps_cluster != 0;
	return n;
}

static int compare_generations(const void *a, const void *b)
{
	uint64_t x = (*(Pb__StackGeneration *const *)a)->generation;
	uint64_t y = (*(Pb__StackGeneration *const *)b)->generation;

	return (x > y) - (x < y);
}

static void list_later_deploys(const struct store *s, const Pb__Stack *stack,
			       const Pb__DataChange *entry, Pb__StackUndoReply *reply)
{
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g;
	     (g = store_next_generation(s, stack->id, &it)) != NULL;) {
		if (g->created_ms < entry->created_ms || g->id == entry->new_generation_id ||
		    g->id == entry->generation_id)
			continue;
		Pb__StackGeneration *brief = msg_new(&pb__stack_generation__descriptor);

		brief->generation = g->generation;
		brief->created_ms = g->created_ms;
		msg_set_str(&brief->actor, g->actor);
		msg_add(&reply->later, &reply->n_later, brief);
	}
	if (reply->n_later > 1)
		qsort(reply->later, reply->n_later, sizeof *reply->later, compare_generations);
}

static void doubt_failed_release(const struct store_tx *tx, const Pb__DataChange *entry,
				 Pb__StackUndoReply *reply)
{
	if (!undo_log_follows_failure(tx, entry))
		return;
	const Pb__DataChange *first_bad = undo_log_find_first_bad(tx, entry);
	sw_autofree char *way =
		first_bad == NULL
			? sw_asprintf("\"swarmctl stack history --all %s\" lists the earlier ones",
				      entry->project)
			: sw_asprintf("The last release that worked is the one before d%" PRIu64,
				      first_bad->number);

	msg_add(&reply->doubts, &reply->n_doubts,
		sw_asprintf("generation %" PRIu64 ", which this returns to, has failed too. %s",
			    entry->generation, way));
}

/* Others may use such a secret too, so an undo can't return it. But a database has its old password again. */
static void doubt_outside_secrets(const struct store *s, const Pb__DataChange *entry,
				  Pb__StackUndoReply *reply)
{
	for (size_t i = 0; i < entry->n_outside_secrets; i++) {
		const Pb__OutsideSecret *then = entry->outside_secrets[i];
		const struct store_object *now =
			store_find_by_name(s, PB__KIND__KIND_SECRET, then->name);

		if (now != NULL && now->id != then->id)
			msg_add(&reply->doubts, &reply->n_doubts,
				sw_asprintf("the external secret %s has got other content since, "
					    "and keeps "
					    "that, so it may not match the earlier data",
					    then->name));
	}
}

static int fail_for_image(const Pb__Stack *stack, const char *data, const char *image_line,
			  struct sw_error *err)
{
	sw_autofree char *name = member_display_name(data);

	return sw_fail(
		err, SW_EPRECOND,
		"%s was down then, and the earlier %.150s was written by %.150s, which no "
		"longer runs. Take the project down, undo, and deploy the files of that time",
		stack->name, name, image_line);
}

/* No release is on record, so the present one stays, unless it is known not to fit the data. */
static int keep_release(const struct store_tx *tx, const Pb__Stack *stack,
			const Pb__DataChange *entry, Pb__StackUndoReply *reply,
			struct sw_error *err)
{
	const Pb__ReplacedData *piece = find_other_image(tx, stack, entry);

	/* The project ran until its `down -v`, and the plan's heading says that the release stays. */
	if (piece == NULL && entry->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE)
		return 0;
	if (piece == NULL) {
		msg_add(&reply->doubts, &reply->n_doubts,
			sw_asprintf("%s was down before d%" PRIu64
				    ", so its present release stays, and gets the earlier data",
				    stack->name, entry->number));
		return 0;
	}
	return fail_for_image(stack, piece->name, piece->image_line, err);
}

int undo_release_choose(const struct store_tx *tx, const Pb__DataChange *entry,
			Pb__StackUndoReply *reply, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__Stack *stack = project_find_deployed(tx, entry->project);

	reply->is_deployed = stack != NULL;
	if (stack == NULL) {
		msg_add(&reply->doubts, &reply->n_doubts,
			sw_asprintf("%s is down, so only its data returns. Start it with the files "
				    "that it had before d%" PRIu64,
				    entry->project, entry->number));
		return 0;
	}
	if (entry->generation_id == 0 && *entry->release == 0)
		return keep_release(tx, stack, entry, reply, err);
	doubt_outside_secrets(s, entry, reply);
	if (is_still_deployed(tx, stack, entry))
		return 0;
	if (has_generation(s, stack, entry))
		reply->generation = entry->generation;
	else if (*entry->release != 0 && count_keeping_targets(s) > 0)
		msg_set_str(&reply->release, entry->release);
	else
		return sw_fail(
			err, SW_EPRECOND,
			"the cluster no longer has the release that ran then, and no backup "
			"target keeps releases. To get only the data back, take %s down, undo, "
			"and deploy the files of that time",
			stack->name);
	list_later_deploys(s, stack, entry, reply);
	doubt_failed_release(tx, entry, reply);
	return 0;
}

bool undo_release_is_certain(const struct store *s, const Pb__DataChange *entry)
{
	struct store_tx *view = store_tx_new(s, 0);
	const Pb__Stack *stack = project_find_deployed(view, entry->project);
	bool is_certain;

	if (stack == NULL)
		is_certain = true;
	else if (entry->generation_id == 0 && *entry->release == 0)
		is_certain =
			entry->n_backups == 0; /* only a snapshot knows which images wrote it */
	else /* a target keeps a release for as long as a backup needs it, and may drop any other */
		is_certain = entry->n_backups > 0 || has_generation(s, stack, entry) ||
			     is_still_deployed(view, stack, entry);
	store_tx_free(view);
	return is_certain;
}

int undo_release_check_backup(const struct store_tx *tx, const Pb__DataChange *entry,
			      const Pb__StackUndoRequest *request, struct sw_error *err)
{
	const Pb__Stack *stack = project_find_deployed(tx, entry->project);

	for (size_t i = 0; stack != NULL && i < request->n_sources; i++) {
		const Pb__BackupSnapshot *s = request->sources[i]->snapshot;

		for (size_t k = 0; s != NULL && k < s->n_items; k++) {
			const Pb__BackupItem *item = s->items[k];
			sw_autofree char *line =
				project_find_image_for(tx, stack, item->name, item);

			if (project_has_written(tx, entry->project, item) && *line != 0 &&
			    !sw_streq(line, item->image))
				return fail_for_image(stack, item->name, item->image, err);
		}
	}
	return 0;
}

void undo_release_await(const struct store *s, const Pb__DataChange *entry,
			const Pb__StackUndoReply *plan, Pb__GroupOperation *op)
{
	/* Of several targets that keep releases, the one that has the backup is asked. */
	bool names_target = entry->n_backups > 0 && count_keeping_targets(s) > 1;

	op->awaits_release = false;
	if (undo_release_changes(plan))
		joint_restore_await_release(op, plan->generation, plan->release,
					    names_target ? entry->backups[0]->target : "");
}
