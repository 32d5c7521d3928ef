#include "proto/image_name.h"

#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"

#include <fnmatch.h>
#include <string.h>

char *image_registry_host(const char *image)
{
	size_t first_part_len = strcspn(image, "/");
	sw_autofree char *first_part = sw_strndup(image, first_part_len);

	if (image[first_part_len] == 0 ||
	    (strpbrk(first_part, ".:") == NULL && !sw_streq(first_part, "localhost")) ||
	    sw_streq(first_part, "index.docker.io"))
		return sw_strdup("docker.io");
	return take_ptr(&first_part);
}

/* Drops any digest, and adds ":latest" if the name has no tag. */
static char *name_with_tag(const char *image)
{
	sw_autofree char *name = sw_strndup(image, strcspn(image, "@"));
	const char *last_part = strrchr(name, '/');

	if (strchr(last_part != NULL ? last_part : name, ':') != NULL)
		return take_ptr(&name);
	return sw_asprintf("%s:latest", name);
}

char *image_full_name(const char *image)
{
	sw_autofree char *name = name_with_tag(image), *host = image_registry_host(name);
	const char *path = sw_skip_prefix(name, "index.docker.io/");

	if (path == NULL)
		path = sw_skip_prefix(name, "docker.io/");
	if (path == NULL && !sw_streq(host, "docker.io"))
		return take_ptr(&name);
	if (path == NULL)
		path = name;
	return sw_asprintf("docker.io/%s%s", strchr(path, '/') != NULL ? "" : "library/", path);
}

/* "Familiar name" is Docker's term for the short form, such as "nginx:latest". */
char *image_familiar_name(const char *full_name)
{
	const char *path = sw_skip_prefix(full_name, "docker.io/library/");

	if (path == NULL || strchr(path, '/') != NULL)
		path = sw_skip_prefix(full_name, "docker.io/");
	return sw_strdup(path != NULL ? path : full_name);
}

char *image_pin_to_digest(const char *image, const char *digest)
{
	sw_autofree char *name = name_with_tag(image);

	return sw_asprintf("%s@%s", name, digest);
}

char *image_without_ignored_tag(const char *image)
{
	if (!image_is_pinned(image))
		return sw_strdup(image);
	sw_autofree char *name = name_with_tag(image);

	return sw_asprintf("%.*s%s", (int)(strrchr(name, ':') - name), name, strchr(image, '@'));
}

bool image_is_pinned(const char *image)
{
	return strchr(image, '@') != NULL;
}

char *image_display_name(const char *image)
{
	sw_autofree char *name = sw_strndup(image, strcspn(image, "@"));

	return sw_strdup(strchr(sw_basename(name), ':') != NULL ? name : image);
}

bool image_equal_ignoring_digest(const char *a, const char *b)
{
	sw_autofree char *full_a = image_full_name(a), *full_b = image_full_name(b);

	return sw_streq(full_a, full_b);
}

bool image_matches(const char *image, const char *pattern)
{
	sw_autofree char *name = sw_strdup(image);
	char *last_part = strrchr(name, '/') ?: name;

	/* Try the whole name, then without its digest, then without its tag as well. */
	for (const char *separator = "@:"; fnmatch(pattern, name, FNM_PATHNAME) != 0; separator++) {
		if (*separator == 0)
			return false;
		*sw_strchr_or_end(last_part, *separator) = 0;
	}
	return true;
}

char *image_host_from_registry_url(const char *url)
{
	const char *scheme_end = strstr(url, "://"),
		   *start = scheme_end != NULL ? scheme_end + 3 : url;
	sw_autofree char *host = sw_strndup(start, strcspn(start, "/"));

	return *host == 0 || sw_streq(host, "index.docker.io") ? sw_strdup("docker.io")
							       : take_ptr(&host);
}

bool image_platform_is_valid(const char *platform)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789_";
	size_t os_len = strspn(platform, letters);
	size_t arch_len = platform[os_len] == '/' ? strspn(platform + os_len + 1, letters) : 0;

	return os_len > 0 && arch_len > 0 && os_len + arch_len < 40 &&
	       platform[os_len + 1 + arch_len] == 0;
}
