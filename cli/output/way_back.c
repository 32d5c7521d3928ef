#include "cli/output/way_back.h"

#include "proto/condition/findings.h"
#include "proto/generation.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <sys/param.h>

/* ---- after a deploy that has failed ---- */

struct finding_hints way_back_judge(struct client *client, uint64_t stack_id,
				    const Pb__Service *failed)
{
	sw_auto(object_list) struct object_list list = {0};
	const Pb__StackGeneration *newest = NULL;
	struct sw_error ignored;
	uint64_t current = 0;

	if (stack_id == 0 ||
	    client_list_filtered(client, PB__KIND__KIND_STACK_GENERATION, stack_id,
				 0 /* any service */, 0 /* any node */, &list, &ignored) != 0)
		return (struct finding_hints){0};
	const Pb__StackGeneration *const *generations =
		(const Pb__StackGeneration *const *)list.items;

	for (size_t i = 0; i < list.n_items; i++)
		current = MAX(current, generations[i]->generation);
	for (size_t i = 0; i < list.n_items; i++)
		if (generation_is_way_back(generations[i], current) &&
		    (newest == NULL || generations[i]->generation > newest->generation))
			newest = generations[i];
	return (struct finding_hints){
		.has_no_way_back = newest == NULL && list.n_items > 0,
		.goes_back_alone = failed != NULL && update_survives_rollback(failed, newest),
	};
}

bool way_back_is_missing(struct client *client, uint64_t stack_id)
{
	return way_back_judge(client, stack_id, NULL).has_no_way_back;
}

const char *way_back_find_edited_secret(struct client *client, const Pb__Service *failed)
{
	const Pb__ContainerSpec *c =
		failed->spec->task != NULL ? failed->spec->task->container : NULL;
	sw_auto(object_list) struct object_list list = {0};
	struct sw_error ignored;
	int64_t worked_ms = 0;

	if (c == NULL || c->n_secrets == 0 ||
	    client_list_filtered(client, PB__KIND__KIND_STACK_GENERATION, failed->stack_id,
				 0 /* any service */, 0 /* any node */, &list, &ignored) != 0)
		return NULL;
	for (size_t i = 0; i < list.n_items; i++) {
		const Pb__StackGeneration *g = (const Pb__StackGeneration *)list.items[i];

		if (!g->failed && g->created_ms < failed->update->started_ms)
			worked_ms = MAX(worked_ms, g->created_ms);
	}
	for (size_t i = 0; i < c->n_secrets; i++) {
		sw_automsg Pb__Secret *secret = NULL;

		if (client_get(client, PB__KIND__KIND_SECRET, c->secrets[i]->name, &secret,
			       &ignored) == 0 &&
		    secret->earlier_id != 0 && secret->created_ms > worked_ms)
			return c->secrets[i]->name;
	}
	return NULL;
}

/* ---- after a change of data ---- */

int way_back_list(struct client *client, const char *project, Pb__StackHistoryReply **ret,
		  struct sw_error *err)
{
	Pb__StackHistoryRequest request = PB__STACK_HISTORY_REQUEST__INIT;
	struct sw_error why;

	request.stack = (char *)project;
	int rc = client_call(client, METHOD_StackHistory, &request.base, ret, &why);

	if (rc != 0)
		*err = why;
	return rc;
}

void way_back_print(FILE *f, const Pb__HistoryItem *item)
{
	if (item == NULL || *item->undo_command == 0)
		return;
	/* The two streams may share a terminal. */
	fflush(stdout);
	if (*item->obstacle != 0)
		fprintf(f, "To take this back later (%s now): %s\n", item->obstacle,
			item->undo_command);
	else
		fprintf(f, "To take this back: %s\n", item->undo_command);
}

static bool is_wanted(const Pb__DataChange *e, uint64_t number, uint64_t operation_id)
{
	return number != 0 ? e->number == number : e->operation_id == operation_id;
}

void way_back_announce(struct client *client, const struct reporter *out, const char *project,
		       uint64_t number, uint64_t operation_id)
{
	sw_automsg Pb__StackHistoryReply *list = NULL;
	struct sw_error why;

	if (*project == 0 || (number == 0 && operation_id == 0))
		return;
	/* The change is made, so this must not fail the command, or hide why it has failed. */
	if (way_back_list(client, project, &list, &why) != 0) {
		reporter_warn(out,
			      "can't tell how to take this back (swarmctl stack history %s): %s",
			      project, why.msg);
		return;
	}
	for (size_t i = 0; i < list->n_items; i++)
		if (is_wanted(list->items[i]->entry, number, operation_id))
			way_back_print(out->err, list->items[i]);
}

/* ---- after a deploy ---- */

/* A first deploy has no earlier release, which would mount the original again. */
static bool is_carry_with_way_back(const Pb__DataChange *e)
{
	return e->kind == PB__DATA_CHANGE_KIND__CHANGE_CARRY && e->generation_id != 0;
}

void way_back_print_entry(const struct reporter *out, const Pb__DataChange *e)
{
	FILE *f = reporter_progress(out);

	if (out->is_quiet)
		return;
	if (is_carry_with_way_back(e))
		fprintf(f, "To take this back: swarmctl stack undo %s d%" PRIu64 "\n", e->project,
			e->number);
	else if (e->n_backups > 0)
		fprintf(f,
			"This %s is d%" PRIu64
			" in the history of %s, with the backup %.8s in %s\n",
			*e->one_off != 0 ? "run" : "deploy", e->number, e->project,
			e->backups[0]->snapshot, e->backups[0]->target);
	fflush(f);
}

static bool project_lacks_way_back(struct client *client, const char *project)
{
	sw_automsg Pb__Stack *stack = NULL;
	struct sw_error ignored;

	return client_get(client, PB__KIND__KIND_STACK, project, &stack, &ignored) == 0 &&
	       way_back_is_missing(client, stack->id);
}

/* Returns whether it has offered that, because the undo of the carry may break a service that works. */
static bool offer_service_rollback(const struct waiting *waiting, const Pb__DataChange *e)
{
	sw_auto(object_list) struct object_list list = {0};
	sw_automsg Pb__Stack *stack = NULL;
	const Pb__Service *failed = NULL, *working = NULL;
	struct sw_error ignored;

	if (client_get(waiting->client, PB__KIND__KIND_STACK, e->project, &stack, &ignored) != 0 ||
	    client_list_filtered(waiting->client, PB__KIND__KIND_SERVICE, stack->id,
				 0 /* any service */, 0 /* any node */, &list, &ignored) != 0)
		return false;
	for (size_t i = 0; i < list.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)list.items[i];

		if (update_has_failed_on_carry(s, e))
			failed = s;
		else if (update_works_on_staying_data(s, e))
			working = s;
	}
	if (failed == NULL || working == NULL)
		return false;
	fprintf(waiting->out->err,
		"An undo would also return %s to its earlier image, which may be unable to use its "
		"present data.\n"
		"To return only %s, without what it has written to the copy: swarmctl service "
		"rollback %s\n",
		working->spec->name, failed->spec->name, failed->spec->name);
	return true;
}

void way_back_print_after_rollback(const struct waiting *waiting, const char *stack)
{
	if (waiting->first_bad_change != 0)
		fprintf(waiting->out->err,
			"The earlier release may be unable to use the present data. An undo also "
			"returns "
			"the data to the backup, and sets the later writes aside.\n"
			"To undo, run: swarmctl stack undo %s d%" PRIu64 "\n",
			stack, waiting->first_bad_change);
}

void way_back_print_choices(const struct waiting *waiting)
{
	const Pb__DataChange *e = waiting->data_change;

	if (e == NULL || (e->n_backups == 0 && !is_carry_with_way_back(e)))
		return;
	FILE *f = waiting->out->err;

	if (e->n_backups == 0 && offer_service_rollback(waiting, e))
		return;
	if (e->generation_id == 0 && e->new_generation_id != 0 && *e->one_off == 0) {
		fprintf(f,
			"%s was down before, so there is no release to return to. If this one has "
			"changed the data, take the project down, undo d%" PRIu64
			", and deploy the earlier files.\n",
			e->project, e->number);
		return;
	}
	/* A rollback would not take back a carry, and needs a release on both sides of the deploy. */
	bool can_roll_back = e->new_generation_id != 0 && e->generation_id != 0 &&
			     e->n_pieces == 0 &&
			     !project_lacks_way_back(waiting->client, e->project);

	if (e->n_backups == 0)
		fputs("An undo returns the release and the data from before the copy, and sets the "
		      "later writes aside.\n",
		      f);
	else if (can_roll_back)
		fprintf(f,
			"A rollback returns only the release, and keeps the data as it is now. An "
			"undo "
			"also returns the data to the backup, and sets the later writes aside.\n"
			"To roll back, run: swarmctl stack rollback %s\n",
			e->project);
	else
		fprintf(f,
			"An undo returns the data to the backup from before this %s, and sets the "
			"later writes aside.\n",
			*e->one_off != 0 ? "run" : "deploy");
	uint64_t number = waiting->first_bad_change ?: e->number;

	if (number != e->number)
		fprintf(f,
			"The release before this one has failed too, so the undo is that of "
			"d%" PRIu64 ", the first of the failed deploys.\n",
			number);
	fprintf(f, "To undo, %s: swarmctl stack undo %s d%" PRIu64 "\n",
		waiting->is_scoped ? "a full operator can run" : "run", e->project, number);
}
