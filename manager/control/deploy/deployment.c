#include "manager/control/deploy/deployment.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/service_state.h"

/* A service has a config hash if its client has read it from Compose files. */
static void index_hashes(struct deployment *d, const Pb__DeployIntent *intent)
{
	for (size_t i = 0; i < intent->n_config_hashes; i++)
		sw_strmap_set(&d->untraced_hashes, intent->config_hashes[i]->key, NULL);
	for (size_t i = 0; i < intent->n_untraced_hashes; i++)
		sw_strmap_set(&d->untraced_hashes, intent->untraced_hashes[i]->key,
			      intent->untraced_hashes[i]->value);
}

struct deployment deployment_make(struct control *c, struct store_tx *tx,
				  const Pb__StackApplyRequest *request,
				  const Pb__StackGeneration *target, Pb__StackApplyReply *reply)
{
	struct deployment d = {
		.control = c,
		.store = c->env.store,
		.tx = tx,
		.request = request,
		.spec = request->spec,
		.rules = rules_of_stack(request->spec),
		.reply = reply,
		.old = (const Pb__Stack *)store_find_by_name(c->env.store, PB__KIND__KIND_STACK,
							     request->spec->name),
		.is_rollback = target != NULL,
		.target = target,
		.keep_before_ms = target != NULL ? target->created_ms : 0,
		.index = stack_index_make(request->spec),
	};

	for (size_t i = 0; i < request->n_unselected; i++)
		sw_strmap_set(&d.unselected, request->unselected[i], NULL);
	if (request->intent != NULL)
		index_hashes(&d, request->intent);
	return d;
}

void deployment_fini(struct deployment *d)
{
	data_review_fini(&d->review);
	struct ordered_map_iter it = ordered_map_begin(&d->notes);

	for (struct service_note *note; (note = ordered_map_next(&it)) != NULL;)
		free(note);
	ordered_map_fini(&d->notes);
	stack_index_fini(&d->index);
	sw_strmap_fini(&d->unselected, NULL);
	sw_strmap_fini(&d->untraced_hashes, NULL);
}

bool deployment_selects(const struct deployment *d, const Pb__ServiceSpec *spec)
{
	return !sw_strmap_has(&d->unselected, spec_declared_name(spec));
}

struct service_note deployment_get_note(const struct deployment *d, uint64_t service_id)
{
	const struct service_note *note =
		ordered_map_get(&d->notes, ordered_map_id_key(service_id));

	return note != NULL ? *note : (struct service_note){0};
}

struct service_note *deployment_edit_note(struct deployment *d, uint64_t service_id)
{
	struct service_note *note = ordered_map_get(&d->notes, ordered_map_id_key(service_id));

	if (note == NULL) {
		note = sw_new(struct service_note);
		ordered_map_set(&d->notes, ordered_map_id_key(service_id), note);
	}
	return note;
}
