#include "manager/scope/images.h"

#include "base/str.h"

bool scope_image_is_foreign(const struct store *store, const char *project, const char *reference)
{
	struct store_iter it = {0};

	for (const Pb__Image *image;
	     (image = (const Pb__Image *)store_next(store, PB__KIND__KIND_IMAGE, &it)) != NULL;) {
		bool is_own = false;

		for (size_t i = 0; i < image->n_owners; i++)
			is_own |= sw_streq(image->owners[i]->project, project);
		if (image->local && !is_own && *image->digest != 0 &&
		    strstr(reference, image->digest) != NULL)
			return true;
	}
	return false;
}
