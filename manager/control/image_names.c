/* Assigns names to images. A name refers to the image that it was most recently assigned to. */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

struct name {
	const char *text;  /* owned by the request */
	uint64_t image_id; /* the image that should get the name */
	bool stays;        /* the name stays with its current image */
};

struct image_names {
	struct omap names; /* (hash, serial) -> struct name */
	uint64_t serial;   /* distinguishes names with the same hash */
};

struct image_names *image_names_new(void)
{
	return sw_new(struct image_names);
}

void image_names_free(struct image_names *n)
{
	struct omap_iter it = omap_begin(&n->names);

	for (void *name; (name = omap_next(&it)) != NULL;)
		free(name);
	omap_fini(&n->names);
	free(n);
}

static struct name *find_name_entry(const struct image_names *n, const char *text)
{
	uint64_t hash = sw_hash_str(text);
	struct omap_iter it = omap_seek(&n->names, omap_id(hash));

	for (struct name *name; (name = omap_next_in(&it, hash)) != NULL;)
		if (sw_streq(name->text, text))
			return name;
	return NULL;
}

void image_names_add(struct image_names *n, const char *text, uint64_t image_id)
{
	struct name *name = find_name_entry(n, text);

	if (name == NULL) {
		name = sw_new(struct name);
		name->text = text;
		omap_set(&n->names, omap_pair(sw_hash_str(text), ++n->serial), name);
	}
	name->image_id = image_id;
}

/*
 * Whether an image that already has the name may keep it. Also updates `stays` in the name's entry.
 */
static bool keeps_name(const struct image_names *n, const char *text, uint64_t image_id,
		       bool keep_existing)
{
	struct name *name = find_name_entry(n, text);

	if (name == NULL)
		return true;
	name->stays |= keep_existing || name->image_id == image_id;
	return name->stays;
}

static void remove_reassigned_names(const struct image_names *n, struct store_tx *tx,
				    const Pb__Image *old, bool keep_existing)
{
	size_t n_kept = 0;
	Pb__Image *image;

	for (size_t i = 0; i < old->n_names; i++)
		n_kept += keeps_name(n, old->names[i], old->id, keep_existing);
	if (n_kept == old->n_names)
		return;
	image = store_tx_edit(tx, PB__KIND__KIND_IMAGE, old->id);
	n_kept = 0;
	for (size_t i = 0; i < image->n_names; i++) {
		if (keeps_name(n, image->names[i], image->id, keep_existing))
			image->names[n_kept++] = image->names[i];
		else
			free(image->names[i]);
	}
	image->n_names = n_kept;
}

void image_names_apply(struct image_names *n, struct store_tx *tx, bool keep_existing)
{
	struct omap_iter names = omap_begin(&n->names);
	struct store_iter it = {0};

	if (omap_count(&n->names) == 0)
		return;
	for (const struct store_head *head;
	     (head = store_next(store_tx_store(tx), PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		const Pb__Image *image = store_tx_get(tx, PB__KIND__KIND_IMAGE, head->id);

		if (image != NULL)
			remove_reassigned_names(n, tx, image, keep_existing);
	}
	for (const struct name *name; (name = omap_next(&names)) != NULL;) {
		Pb__Image *image =
			name->stays ? NULL
				    : store_tx_edit(tx, PB__KIND__KIND_IMAGE, name->image_id);

		if (image != NULL)
			msg_add_str(&image->names, &image->n_names, name->text);
	}
}
