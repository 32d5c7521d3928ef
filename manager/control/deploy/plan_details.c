#include "manager/control/deploy/plan_details.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/sched.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"
#include "proto/msg_diff.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

#include <sys/param.h>

enum { MAX_CHANGES_PER_ITEM = 100 };

static void add_change(void *arg, const char *line)
{
	Pb__PlanItem *item = arg;

	/* This digest only repeats the one in the image's name. */
	if (sw_skip_prefix(line, "task.placement.image_platforms.digest:") != NULL)
		return;
	msg_add_str(&item->changes, &item->n_changes, line);
}

/*
 * A revision is one version of a service's task spec. Revisions that differ only in placement or
 * pull policy form a family. This function returns the ID of the given revision's family.
 */
static uint64_t family_id_of(const struct store_tx *tx, uint64_t revision_id)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, revision_id);

	return r != NULL && r->family_id != 0 ? r->family_id : revision_id;
}

/*
 * A task is replaced if the new revision is in a different family, or if the task's node no longer
 * meets the constraints.
 */
static bool would_be_replaced(const struct store_tx *tx, const Pb__Service *edited,
			      const Pb__Task *t)
{
	const Pb__Node *node = store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id);

	if (family_id_of(tx, t->revision_id) != family_id_of(tx, edited->revision_id))
		return true;
	return node != NULL && !sched_task_may_stay_on_node(edited->spec->task, node);
}

struct task_counts {
	uint64_t n_live;
	uint64_t n_replaced; /* of the live ones */
	bool has_finished;   /* a task has run to its end */
};

static struct task_counts count_tasks(const struct store_tx *tx, const Pb__Service *edited)
{
	struct task_counts counts = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_get_store(tx), edited->id, &it)) != NULL;) {
		counts.has_finished |= t->state == PB__TASK_STATE__TASK_COMPLETE;
		if (!task_counts_as_replica(t))
			continue;
		counts.n_live++;
		counts.n_replaced += edited->removing || would_be_replaced(tx, edited, t);
	}
	return counts;
}

/* Returns how many tasks a lower number of replicas stops. */
static uint64_t count_surplus(const Pb__Service *old, const Pb__Service *edited, uint64_t n_live)
{
	uint64_t n_wanted = edited->spec->replicas;

	if (edited->spec->mode != PB__SERVICE_MODE__REPLICATED || n_wanted >= old->spec->replicas)
		return 0;
	return n_live > n_wanted ? n_live - n_wanted : 0;
}

/* A migration has no task to replace, but its next run may matter more than any restart. */
static bool runs_again(const struct store_tx *tx, const Pb__Service *old, const Pb__Service *edited,
		       struct task_counts counts)
{
	if (edited->removing || edited->spec->schedule != NULL || edited->spec->replicas == 0)
		return false;
	return counts.has_finished && counts.n_live == 0 &&
	       family_id_of(tx, old->revision_id) != family_id_of(tx, edited->revision_id);
}

/* Names the project's files that have changed, instead of showing their digests. */
static void diff_specs(const Pb__ServiceSpec *old_spec, const Pb__ServiceSpec *new_spec,
		       bool is_rebuilt, Pb__PlanItem *item)
{
	sw_automsg Pb__ServiceSpec *rest = msg_clone_of(Pb__ServiceSpec, old_spec);
	const Pb__ContainerSpec *old = rest->task->container, *new = new_spec->task->container;

	for (size_t i = 0; i < old->n_mounts; i++)
		for (size_t k = 0; old->mounts[i]->project != NULL && k < new->n_mounts; k++) {
			Pb__Mount *before = old->mounts[i];
			const Pb__Mount *after = new->mounts[k];
			sw_autofree char *name = NULL;
			bool is_reset;

			if (after->project == NULL || !sw_streq(before->source, after->source) ||
			    !project_mount_is_valid(after))
				continue;
			is_reset = after->project->reset_id != before->project->reset_id &&
				   after->project->reset_id != 0;
			if (!is_reset && sw_streq(before->project->tree, after->project->tree))
				continue;
			name = project_mount_name(after);
			msg_add(&item->changes, &item->n_changes,
				sw_asprintf("%s: %s", name,
					    is_reset ? "mounted anew" : "new content"));
			msg_free(&before->project->base);
			before->project = msg_clone_of(Pb__ProjectMount, after->project);
		}
	/* The number only stands in for the image that has yet to be built. */
	if (is_rebuilt)
		rest->task->force_update = new_spec->task->force_update;
	msg_diff(&pb__service_spec__descriptor, &rest->base, &new_spec->base, MAX_CHANGES_PER_ITEM,
		 add_change, item);
}

void plan_add_details(const struct store_tx *tx, const Pb__Service *edited, bool is_rebuilt,
		      bool comes_with_data, Pb__PlanItem *item)
{
	const Pb__Service *old = store_service(store_tx_get_store(tx), edited->id);
	const Pb__UpdateConfig *update = edited->spec->update;
	const struct task_counts counts = count_tasks(tx, edited);

	item->replaced_tasks = MAX(counts.n_replaced, count_surplus(old, edited, counts.n_live));
	if (counts.n_replaced > 0 && !edited->removing)
		item->parallelism = update != NULL ? update->parallelism : 1;
	if (runs_again(tx, old, edited, counts) &&
	    !(comes_with_data && service_is_migration(edited)))
		add_change(item, "it has finished, and would run again");
	diff_specs(old->spec, edited->spec, is_rebuilt, item);
}
