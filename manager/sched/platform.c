#include "manager/sched/platform.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/image_name.h"

#include <strings.h>

static bool platform_matches(const Pb__Platform *requested, const Pb__Platform *actual)
{
	static const char *const aliases[][2] = {{"x86_64", "amd64"}, {"aarch64", "arm64"}};
	const char *requested_arch = requested->arch, *actual_arch = actual->arch;

	for (size_t i = 0; i < SW_COUNT(aliases); i++) {
		requested_arch = strcasecmp(requested_arch, aliases[i][0]) == 0 ? aliases[i][1]
										: requested_arch;
		actual_arch =
			strcasecmp(actual_arch, aliases[i][0]) == 0 ? aliases[i][1] : actual_arch;
	}
	return (requested->os[0] == 0 || strcasecmp(requested->os, actual->os) == 0) &&
	       (requested_arch[0] == 0 || strcasecmp(requested_arch, actual_arch) == 0);
}

bool platform_name_matches(const char *name, const Pb__Platform *actual)
{
	sw_autofree char *copy = sw_strdup(name);
	Pb__Platform requested = PB__PLATFORM__INIT;
	char *slash = strchr(copy, '/');

	requested.arch = copy;
	if (slash != NULL) {
		*slash = 0;
		requested.os = copy;
		requested.arch = slash + 1;
		requested.arch[strcspn(requested.arch, "/")] = 0;
	}
	return platform_matches(&requested, actual);
}

/* Returns NULL if the image's platforms are unknown, overridden, or those of an earlier image. */
static const Pb__ImagePlatforms *image_platforms_of(const Pb__TaskSpec *spec)
{
	const Pb__Placement *p = spec->placement;
	const char *at_sign;

	if (p == NULL || p->n_platforms > 0 || p->image_platforms == NULL ||
	    p->image_platforms->n_platforms == 0 || spec->container == NULL)
		return NULL;
	at_sign = strchr(spec->container->image, '@');
	return at_sign != NULL && sw_streq(at_sign + 1, p->image_platforms->digest)
		       ? p->image_platforms
		       : NULL;
}

bool platform_suits_task(const Pb__TaskSpec *spec, const Pb__Platform *actual)
{
	const Pb__ImagePlatforms *image = image_platforms_of(spec);
	size_t n_requested = spec->placement != NULL ? spec->placement->n_platforms : 0;

	for (size_t i = 0; i < n_requested; i++)
		if (platform_matches(spec->placement->platforms[i], actual))
			return true;
	for (size_t i = 0; image != NULL && i < image->n_platforms; i++)
		if (platform_name_matches(image->platforms[i], actual))
			return true;
	return n_requested == 0 && image == NULL;
}

void platform_describe_image(const Pb__TaskSpec *spec, const char *separator, struct sw_buf *b)
{
	const Pb__ImagePlatforms *image = image_platforms_of(spec);
	sw_autofree char *name = NULL;

	if (image == NULL)
		return;
	name = image_display_name(spec->container->image);
	sw_buf_addf(b, "%simage %s is for ", separator, name);
	for (size_t i = 0; i < image->n_platforms; i++)
		sw_buf_addf(b, "%s%s", i > 0 ? ", " : "", image->platforms[i]);
	sw_buf_add_str(b, ": add such a node, rebuild the image, or override with \"platform\" in "
			  "a stack file");
}
