/* Describes what a transaction would change, one item per object, without applying it. */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "proto/msg.h"
#include "proto/msg_diff.h"
#include "proto/task_state.h"

#include <string.h>

enum { MAX_CHANGES_PER_ITEM = 100 };

static Pb__PlanItem *add_item(Pb__StackApplyReply *r, Pb__Kind kind, const char *name,
			      const char *action)
{
	Pb__PlanItem *item = sw_new(Pb__PlanItem);
	sw_autofree char *subject = sw_asprintf("%s %s", store_kinds[kind].name, name);

	pb__plan_item__init(item);
	msg_set_str(&item->what, subject);
	msg_set_str(&item->action, action);
	msg_add(&r->plan, &r->n_plan, item);
	return item;
}

static void add_change(void *arg, const char *line)
{
	Pb__PlanItem *item = arg;

	msg_add_str(&item->changes, &item->n_changes, line);
}

/* Revisions that differ only in placement or pull policy form a family. */
static uint64_t family_of(const struct store_tx *tx, uint64_t revision_id)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, revision_id);

	return r != NULL && r->family_id != 0 ? r->family_id : revision_id;
}

/*
 * A task is replaced unless the new revision is in the same family and the task's node still meets
 * the constraints.
 */
static bool would_be_replaced(const struct store_tx *tx, const Pb__Service *next, const Pb__Task *t)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id);

	if (family_of(tx, t->revision_id) != family_of(tx, next->revision_id))
		return true;
	return n != NULL && !sched_may_stay(next->spec->task, n);
}

static uint64_t count_affected_tasks(const struct store_tx *tx, const Pb__Service *next)
{
	struct store_iter it = {0};
	uint64_t n = 0;

	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_store(tx), next->id, &it)) != NULL;)
		n += task_is_live(t) && (next->removing || would_be_replaced(tx, next, t));
	return n;
}

static void plan_services(const struct store_tx *tx, Pb__StackApplyReply *reply)
{
	struct store_iter it = {0};
	const struct store_head *head;
	uint64_t id;

	while (store_tx_next_edit(tx, PB__KIND__KIND_SERVICE, &it, &id, &head)) {
		const Pb__Service *next = (const Pb__Service *)head;
		const Pb__Service *old = store_service(store_tx_store(tx), id);
		Pb__PlanItem *item;

		if (next == NULL)
			continue;
		if (old == NULL) {
			add_item(reply, PB__KIND__KIND_SERVICE, next->spec->name, "create");
			continue;
		}
		item = add_item(reply, PB__KIND__KIND_SERVICE, next->spec->name,
				next->removing ? "remove" : "update");
		item->restarts = count_affected_tasks(tx, next);
		if (item->restarts > 0 && !next->removing)
			item->parallelism =
				next->spec->update != NULL ? next->spec->update->parallelism : 1;
		msg_diff(&pb__service_spec__descriptor, &old->spec->base, &next->spec->base,
			 MAX_CHANGES_PER_ITEM, add_change, item);
	}
}

/*
 * A retired secret or config (renamed to NAME~ID) is listed as removed, unless a new object
 * replaces it.
 */
static void plan_files(const struct store_tx *tx, Pb__Kind kind, Pb__StackApplyReply *reply)
{
	struct store_iter it = {0};
	const struct store_head *head;
	uint64_t id;

	while (store_tx_next_edit(tx, kind, &it, &id, &head)) {
		const struct store_head *old = store_get(store_tx_store(tx), kind, id);
		const char *name = head != NULL ? store_name_of(kind, head) : "";
		const struct store_head *same_name =
			store_find_name(store_tx_store(tx), kind, name);
		uint64_t successor_id;

		if (head == NULL)
			continue;
		if (old == NULL)
			add_item(reply, kind, name, same_name != NULL ? "replace" : "create");
		else if (strchr(name, '~') == NULL)
			add_item(reply, kind, name, "update");
		else if (ctl_find_by_name(tx, kind, store_name_of(kind, old), &successor_id) != 0)
			add_item(reply, kind, store_name_of(kind, old), "remove");
	}
}

static void plan_objects(const struct store_tx *tx, Pb__Kind kind, Pb__StackApplyReply *reply)
{
	struct store_iter it = {0};
	const struct store_head *head;
	uint64_t id;

	while (store_tx_next_edit(tx, kind, &it, &id, &head)) {
		if (head != NULL)
			add_item(reply, kind, store_name_of(kind, head),
				 store_is_retired(kind, head) ? "remove" : "create");
	}
}

void ctl_describe_plan(const struct store_tx *tx, Pb__StackApplyReply *reply)
{
	plan_objects(tx, PB__KIND__KIND_NETWORK, reply);
	plan_objects(tx, PB__KIND__KIND_VOLUME, reply);
	plan_files(tx, PB__KIND__KIND_SECRET, reply);
	plan_files(tx, PB__KIND__KIND_CONFIG, reply);
	plan_services(tx, reply);
}
