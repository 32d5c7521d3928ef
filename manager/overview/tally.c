/* Keeps the task counts for the dashboard's grid up to date as tasks change. */
#include "manager/overview/tally.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/task.h"

/*
 * Returns a hash that identifies the task's slot (replica). Tasks of global services all have slot
 * number 0, so the node ID tells them apart.
 */
static uint64_t slot_hash(const Pb__Task *task)
{
	const uint64_t slot[] = {task->service_id, task->slot, task->slot == 0 ? task->node_id : 0};

	return sw_hash(slot, sizeof slot);
}

/* Adds the pair (key, task_id) to the set if `sign` is 1, and removes it if `sign` is -1. */
static void update_task_set(struct ordered_map *set, uint64_t key, uint64_t task_id, int sign)
{
	if (sign > 0)
		ordered_map_set(set, ordered_map_pair_key(key, task_id), set);
	else
		ordered_map_remove(set, ordered_map_pair_key(key, task_id));
}

static void update_unstarted_tasks(struct tally *t, const Pb__Task *task, int sign)
{
	/* Half of the ID tells apart the tasks that changed in the same second. */
	struct ordered_map_key key = ordered_map_pair_key(
		task->revision_id, (uint64_t)(task->updated_ms / 1000) << 32 | (uint32_t)task->id);

	if (sign > 0)
		ordered_map_set(&t->unstarted_tasks, key, (void *)task);
	else
		ordered_map_remove(&t->unstarted_tasks, key);
}

/* Adds the task to the counts (`sign` is 1) or subtracts it (-1). `task` may be NULL. */
static void add_or_subtract_task(struct tally *t, const Pb__Task *task, int sign)
{
	static const struct tally_cell empty;
	const uint64_t *column =
		task != NULL ? ordered_map_get(&t->columns, ordered_map_id_key(task->node_id))
			     : NULL;

	if (column == NULL)
		return;
	enum task_phase phase = task_phase(task);
	struct ordered_map_key key = ordered_map_pair_key(task->revision_id, *column);
	struct tally_cell *cell = ordered_map_get(&t->cells, key);

	if (cell == NULL)
		ordered_map_set(&t->cells, key, cell = sw_new(struct tally_cell));
	cell->n_tasks[phase] += sign;
	cell->n_with_reservation += sign * task_holds_resources(task);
	if (memcmp(cell, &empty, sizeof empty) == 0)
		free(ordered_map_remove(&t->cells, key));
	update_task_set(&t->tasks_by_slot, slot_hash(task), task->id, sign);
	if (phase == PHASE_UNPLACED)
		update_task_set(&t->waiting_tasks, task->revision_id, task->id, sign);
	if (task_awaits_its_node(task))
		update_unstarted_tasks(t, task, sign);
	if (task_is_troubled(task))
		update_task_set(&t->troubled_tasks, task->revision_id, task->id, sign);
}

void tally_on_change(struct tally *t, const struct store_change *c)
{
	if (c->kind != PB__KIND__KIND_TASK)
		return;
	add_or_subtract_task(t, (const Pb__Task *)c->old, -1);
	add_or_subtract_task(t, (const Pb__Task *)c->new, 1);
}

static size_t add_or_subtract_node_tasks(struct tally *t, uint64_t node_id, int sign)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Task *task; (task = store_next_node_task(t->store, node_id, &it)) != NULL;
	     n++)
		add_or_subtract_task(t, task, sign);
	return n;
}

size_t tally_assign_column(struct tally *t, uint64_t node_id, uint64_t column)
{
	uint64_t *assigned_column = ordered_map_get(&t->columns, ordered_map_id_key(node_id));

	if (assigned_column != NULL && *assigned_column == column)
		return 0;
	if (assigned_column != NULL)
		add_or_subtract_node_tasks(t, node_id, -1);
	else
		ordered_map_set(&t->columns, ordered_map_id_key(node_id),
				assigned_column = sw_new(uint64_t));
	*assigned_column = column;
	return add_or_subtract_node_tasks(t, node_id, 1);
}

void tally_drop_removed_nodes(struct tally *t)
{
	/* Start at 1 to skip node 0, which stands for the unplaced tasks. */
	for (struct ordered_map_iter it = ordered_map_seek(&t->columns, ordered_map_id_key(1));
	     ordered_map_next(&it) != NULL;) {
		if (store_node(t->store, it.key.first) != NULL)
			continue;
		add_or_subtract_node_tasks(t, it.key.first, -1);
		free(ordered_map_remove(&t->columns, it.key));
		it = ordered_map_seek(&t->columns, it.key);
	}
}

uint64_t tally_column_of(const struct tally *t, uint64_t node_id)
{
	return *(const uint64_t *)ordered_map_get(&t->columns, ordered_map_id_key(node_id));
}

bool tally_task_is_superseded(const struct tally *t, const Pb__Task *task)
{
	uint64_t slot_key = slot_hash(task);

	for (struct ordered_map_iter it =
		     ordered_map_seek(&t->tasks_by_slot, ordered_map_id_key(slot_key));
	     ordered_map_next_with_prefix(&it, slot_key) != NULL;) {
		const Pb__Task *same_slot_task = store_task(t->store, it.key.second);

		if (same_slot_task->created_ms > task->created_ms &&
		    task_supersedes_older_ones(same_slot_task))
			return true;
	}
	return false;
}

static void free_map_and_values(struct ordered_map *m)
{
	struct ordered_map_iter it = ordered_map_begin(m);

	for (void *value; (value = ordered_map_next(&it)) != NULL;)
		free(value);
	ordered_map_fini(m);
}

void tally_clear(struct tally *t)
{
	free_map_and_values(&t->cells);
	free_map_and_values(&t->columns);
	ordered_map_fini(&t->troubled_tasks);
	ordered_map_fini(&t->waiting_tasks);
	ordered_map_fini(&t->unstarted_tasks);
	ordered_map_fini(&t->tasks_by_slot);
}
