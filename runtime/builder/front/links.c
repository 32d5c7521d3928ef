#include "runtime/builder/front/links.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"

enum { LINKS_MAX = 40 }; /* as in Linux */

char *bld_path_in_tree(const char *path)
{
	sw_autofree char *absolute = sw_path_clean_absolute(path);

	return sw_strdup(absolute + 1);
}

char *bld_path_join(const char *dir, const char *name)
{
	return sw_asprintf("%s%s%s", dir, *dir != 0 && *name != 0 ? "/" : "", name);
}

int bld_follow_links(const char *path, bld_read_link_fn *read_link, void *ctx, char **ret,
		     struct sw_error *err)
{
	sw_autofree char *reached = sw_strdup(""), *route = sw_strdup(path);
	unsigned n_links = 0;

	for (const char *rest = route; *rest != 0;) {
		size_t len = strcspn(rest, "/");
		sw_autofree char *joined = sw_asprintf("%s/%.*s", reached, (int)len, rest);
		sw_autofree char *next = bld_path_in_tree(joined), *target = NULL;
		int rc = *next != 0 ? read_link(ctx, next, &target, err) : 0;

		if (rc != 0)
			return rc;
		rest += len + (rest[len] == '/');
		if (target == NULL) {
			free(reached);
			reached = take_ptr(&next);
			continue;
		}
		if (++n_links > LINKS_MAX)
			return sw_fail(err, SW_EINVAL, "\"%.200s\": too many links", path);
		if (*target == '/')
			*reached = 0;
		char *new_route = sw_asprintf("%s/%s", target, rest);

		free(route);
		route = new_route;
		rest = route;
	}
	*ret = take_ptr(&reached);
	return 0;
}
