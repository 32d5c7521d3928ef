#include "manager/volumes/preview/preview_phase.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/store/previews.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

void preview_note_end_of_copy(struct store_tx *tx, const Pb__GroupOperation *op, bool has_switched)
{
	const Pb__Project *project = store_tx_find_by_name(tx, PB__KIND__KIND_PROJECT, op->project);
	const Pb__Preview *stored = project != NULL ? project->preview : NULL;

	if (stored == NULL || stored->phase != PB__PREVIEW_PHASE__PREVIEW_COPYING ||
	    stored->data->operation_id != op->id)
		return;
	Pb__Preview *preview =
		((Pb__Project *)store_tx_edit(tx, PB__KIND__KIND_PROJECT, project->id))->preview;

	preview->phase = has_switched ? PB__PREVIEW_PHASE__PREVIEW_READY
				      : PB__PREVIEW_PHASE__PREVIEW_AWAITS_DATA;
	for (size_t i = 0; has_switched && i < op->n_joint_ids; i++) {
		const Pb__VolumeGroup *g =
			store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, op->joint_ids[i]);

		preview->data->bytes += g != NULL ? group_operation(g)->unpacked_bytes : 0;
	}
}

bool preview_data_overlaps(char *const *names, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (member_contains(names[i], name) || member_contains(name, names[i]))
			return true;
	return false;
}

/* No volume's name has a space. */
char *preview_data_name_service(const char *stack, const char *key)
{
	return sw_asprintf("service %s%s", stack, key);
}

int preview_refuse_other_data(const Pb__Preview *preview, const char *stack, const char *phrase,
			      struct sw_error *err)
{
	return sw_fail(err, SW_EPRECOND,
		       "%s %.300s. Use another name, or first delete this preview with its data: "
		       "swarmctl down -p %s --preview %s",
		       stack, phrase, preview->parent,
		       stack + strlen(preview->parent) + strlen("--"));
}

/* Returns what the service would find empty, although the parent has it; or NULL. */
static char *find_data_left_out(const Pb__PreviewData *data, const Pb__Service *s)
{
	sw_auto(ties) struct ties ties = ties_mounted_by(s, 1);
	sw_autofree char *entry = preview_data_name_service(s->spec->name, "");

	for (size_t i = 0; i < ties.n; i++)
		if (preview_data_overlaps(data->left_out, data->n_left_out, ties.items[i].name))
			return member_display_name(ties.items[i].name);
	if (preview_data_overlaps(data->left_out, data->n_left_out, entry))
		return sw_asprintf("the anonymous volumes of %s", s->spec->name);
	return NULL;
}

static int check_service(const struct store_tx *tx, const Pb__Service *s, struct sw_error *err)
{
	const Pb__Stack *stack = store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id);
	const Pb__Preview *preview =
		stack != NULL ? preview_of(store_tx_get_store(tx), stack->name) : NULL;

	if (preview == NULL || preview->phase == PB__PREVIEW_PHASE__PREVIEW_ENDING)
		return 0;
	if (preview->phase != PB__PREVIEW_PHASE__PREVIEW_READY)
		return sw_fail(err, SW_EPRECOND,
			       "nothing of %s may start until the copy of its data is complete",
			       stack->name);
	sw_autofree char *missing =
		preview->data != NULL ? find_data_left_out(preview->data, s) : NULL;
	sw_autofree char *phrase =
		missing != NULL ? sw_asprintf("was made without %s", missing) : NULL;

	return missing != NULL ? preview_refuse_other_data(preview, stack->name, phrase, err) : 0;
}

int preview_check_data_tx(const struct store_tx *tx, struct sw_error *err)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		const Pb__Service *s = (const Pb__Service *)c.new;

		if (s != NULL && !s->removing && check_service(tx, s, err) != 0)
			return err->code;
	}
	return 0;
}
