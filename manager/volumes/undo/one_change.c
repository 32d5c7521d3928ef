#include "manager/volumes/undo/one_change.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/restore/joint_restore.h"
#include "proto/data/volume_group.h"

#include <inttypes.h>

/* Returns 0 for a change that is always allowed. A one-off command may be cleared away at any time. */
static uint64_t find_changed_stack(const struct store_change *c)
{
	const struct store_object *object = c->new ?: c->old;

	if (c->kind == PB__KIND__KIND_STACK)
		return c->id;
	if (c->kind != PB__KIND__KIND_SERVICE)
		return store_stack_id_of(c->kind, object);
	const Pb__Service *s = (const Pb__Service *)object;

	return s->one_off && c->old != NULL ? 0 : s->stack_id;
}

static bool is_promotion(const Pb__VolumeGroup *g)
{
	return g->operation->undoes == 0 && g->operation->unpacker_id == 0;
}

char *one_change_describe(const Pb__VolumeGroup *g)
{
	if (g->operation->undoes != 0)
		return sw_asprintf("the undo of d%" PRIu64, g->operation->undoes);
	return sw_strdup(is_promotion(g) ? "a promotion" : "a restore");
}

char *one_change_make_cancel_command(const Pb__VolumeGroup *g)
{
	if (is_promotion(g) || joint_restore_must_switch(g))
		return NULL;
	return sw_asprintf("swarmctl stack restore --cancel %s", g->operation->project);
}

static int refuse(const Pb__VolumeGroup *g, struct sw_error *err)
{
	const char *project = g->operation->project;
	sw_autofree char *what = one_change_describe(g),
			 *cancel = one_change_make_cancel_command(g);
	sw_autofree char *way_out =
		cancel != NULL ? sw_asprintf(", or end it with \"%s\"", cancel) : NULL;

	return sw_fail(err, SW_EPRECOND,
		       "nothing was changed, because %s is replacing the data of %s. Wait until "
		       "\"swarmctl explain %s\" no longer shows that%s",
		       what, project, project, way_out ?: "");
}

int one_change_check_stack(const struct store_tx *tx, uint64_t stack_id, struct sw_error *err)
{
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, stack_id);
	const Pb__VolumeGroup *g =
		stack == NULL ? NULL
			      : store_next_changing_group(store_tx_get_store(tx), stack->name,
							  &(struct store_iter){0});

	if (g == NULL)
		return 0;
	const Pb__VolumeGroup *after = store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, g->id);
	bool takes_release =
		after != NULL && joint_restore_must_switch(after) && !joint_restore_must_switch(g);

	return takes_release ? 0 : refuse(g, err);
}

int one_change_check_tx(const struct store_tx *tx, struct sw_error *err)
{
	static const Pb__Kind kinds[] = {PB__KIND__KIND_STACK, PB__KIND__KIND_SERVICE,
					 PB__KIND__KIND_SECRET, PB__KIND__KIND_CONFIG};
	uint64_t checked_id = 0;

	for (size_t i = 0; i < SW_COUNT(kinds); i++) {
		struct store_iter it = {0};

		for (struct store_change c; store_tx_next_change(tx, kinds[i], &it, &c);) {
			uint64_t stack_id = find_changed_stack(&c);

			if (stack_id == 0 || stack_id == checked_id)
				continue;
			if (one_change_check_stack(tx, stack_id, err) != 0)
				return err->code;
			checked_id = stack_id;
		}
	}
	return 0;
}
