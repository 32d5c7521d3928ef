/*
 * Returns a program's other services when one of them fails in its update (docs/protocols/changes.md).
 * They return in the transaction that records the failure, so nobody sees the failure without that.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/texts.h"

/* A secret or config may be used in several stacks. */
static const Pb__Service *next_candidate(const struct service_view *v, const Pb__JointUpdate *joint,
					 struct store_iter *it)
{
	if (joint->is_of_file)
		return (const Pb__Service *)store_next(v->orch->store, PB__KIND__KIND_SERVICE, it);
	return store_next_stack_service(v->orch->store, v->service->stack_id, it);
}

static bool takes_part(const Pb__Service *s, const Pb__JointUpdate *joint)
{
	return s != NULL && !s->removing && service_joint_update(s) != NULL &&
	       service_joint_update(s)->id == joint->id;
}

void program_return_others(struct service_view *v)
{
	const Pb__JointUpdate *joint = service_joint_update(v->service);
	struct store_iter it = {0};

	if (joint == NULL)
		return;
	sw_autofree char *reason =
		sw_asprintf(UPDATE_FOLLOWS_TEXT "%s, which failed", v->service->spec->name);

	for (const Pb__Service *stored; (stored = next_candidate(v, joint, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(v->tx, PB__KIND__KIND_SERVICE, stored->id);
		struct service_view other;

		if (stored->id == v->service->id || !takes_part(s, joint))
			continue;
		service_view_init(&other, v->orch, v->tx, v->rand, s);
		if (update_can_follow_failure(&other))
			update_roll_back(&other, reason);
		service_view_fini(&other);
	}
}
