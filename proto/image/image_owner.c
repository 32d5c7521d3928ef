#include "proto/image/image_owner.h"

#include "base/str.h"

const Pb__ImageOwner *image_find_owner(const Pb__Image *image, const char *project,
				       const char *service)
{
	for (size_t i = 0; i < image->n_owners; i++)
		if (sw_streq(image->owners[i]->project, project) &&
		    (service == NULL || sw_streq(image->owners[i]->service, service)))
			return image->owners[i];
	return NULL;
}

bool image_owner_gave_name(const Pb__ImageOwner *owner, const char *full_name)
{
	for (size_t i = 0; i < owner->n_names; i++)
		if (sw_streq(owner->names[i], full_name))
			return true;
	return false;
}

bool image_name_is_owned(const Pb__Image *image, const char *full_name)
{
	for (size_t i = 0; i < image->n_owners; i++)
		if (image_owner_gave_name(image->owners[i], full_name))
			return true;
	return false;
}

const char *image_project_in_labels(char *const *labels)
{
	for (; labels != NULL && *labels != NULL; labels++) {
		const char *project = sw_skip_prefix(*labels, IMAGE_PROJECT_LABEL "=");

		/* With another "=", the label's key only begins like ours. */
		if (project != NULL && strchr(project, '=') == NULL)
			return project;
	}
	return "";
}
