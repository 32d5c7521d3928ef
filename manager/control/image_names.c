/*
 * Assigns names to images. A name belongs to one image at a time: when one image gets the name,
 * the previous owner loses it.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/control/image/image_tags.h"
#include "proto/msg.h"

struct assignment {
	const char *name;  /* not owned */
	uint64_t image_id; /* the image that should get the name */
	bool skip;         /* set if the name stays with its current image */
};

/* A batch of assignments, which are applied together. */
struct image_name_batch {
	struct ordered_map assignments; /* (name hash, serial) -> struct assignment */
	uint64_t last_serial;           /* distinguishes names with the same hash */
};

struct image_name_batch *image_name_batch_new(void)
{
	return sw_new(struct image_name_batch);
}

void image_name_batch_free(struct image_name_batch *batch)
{
	struct ordered_map_iter it = ordered_map_begin(&batch->assignments);

	for (void *assignment; (assignment = ordered_map_next(&it)) != NULL;)
		free(assignment);
	ordered_map_fini(&batch->assignments);
	free(batch);
}

static struct assignment *find_assignment(const struct image_name_batch *batch, const char *name)
{
	uint64_t hash = sw_hash_str(name);
	struct ordered_map_iter it =
		ordered_map_seek(&batch->assignments, ordered_map_id_key(hash));

	for (struct assignment *assignment;
	     (assignment = ordered_map_next_with_prefix(&it, hash)) != NULL;)
		if (sw_streq(assignment->name, name))
			return assignment;
	return NULL;
}

void image_name_batch_add(struct image_name_batch *batch, const char *name, uint64_t image_id)
{
	struct assignment *assignment = find_assignment(batch, name);

	if (assignment == NULL) {
		assignment = sw_new(struct assignment);
		assignment->name = name;
		ordered_map_set(&batch->assignments,
				ordered_map_pair_key(sw_hash_str(name), ++batch->last_serial),
				assignment);
	}
	assignment->image_id = image_id;
}

/*
 * Returns whether the image keeps `name`, one of its current names. If the batch assigns that name
 * to another image, the name moves unless `keep_existing` is set.
 *
 * As a side effect, sets `skip` on the assignment if the name does not move.
 */
static bool decide_whether_to_keep_name(const struct image_name_batch *batch, const char *name,
					uint64_t image_id, bool keep_existing)
{
	struct assignment *assignment = find_assignment(batch, name);

	if (assignment == NULL)
		return true;
	assignment->skip |= keep_existing || assignment->image_id == image_id;
	return assignment->skip;
}

static void remove_reassigned_names(const struct image_name_batch *batch, struct store_tx *tx,
				    const Pb__Image *old, bool keep_existing)
{
	size_t n_kept = 0;
	Pb__Image *image;

	for (size_t i = 0; i < old->n_names; i++)
		n_kept += decide_whether_to_keep_name(batch, old->names[i], old->id, keep_existing);
	if (n_kept == old->n_names)
		return;
	image = store_tx_edit(tx, PB__KIND__KIND_IMAGE, old->id);
	n_kept = 0;
	for (size_t i = 0; i < image->n_names; i++) {
		if (decide_whether_to_keep_name(batch, image->names[i], image->id, keep_existing))
			image->names[n_kept++] = image->names[i];
		else
			free(image->names[i]);
	}
	image->n_names = n_kept;
}

void image_name_batch_apply(struct image_name_batch *batch, struct store_tx *tx, bool keep_existing)
{
	struct ordered_map_iter assignment_it = ordered_map_begin(&batch->assignments);
	struct store_iter it = {0};

	if (ordered_map_count(&batch->assignments) == 0)
		return;
	for (const struct store_object *object;
	     (object = store_next(store_tx_get_store(tx), PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		const Pb__Image *image = store_tx_get(tx, PB__KIND__KIND_IMAGE, object->id);

		if (image != NULL)
			remove_reassigned_names(batch, tx, image, keep_existing);
	}
	for (const struct assignment *assignment;
	     (assignment = ordered_map_next(&assignment_it)) != NULL;) {
		Pb__Image *image = assignment->skip ? NULL
						    : store_tx_edit(tx, PB__KIND__KIND_IMAGE,
								    assignment->image_id);

		if (image == NULL)
			continue;
		msg_add_str(&image->names, &image->n_names, assignment->name);
		if (image->local)
			image_tags_forget(tx, assignment->name);
	}
}
