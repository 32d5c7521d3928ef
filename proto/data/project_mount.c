#include "proto/data/project_mount.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/portable.h"
#include "base/str.h"

#include <limits.h>

char *project_source_path(const char *stack, const char *name)
{
	sw_autofree char *path = NULL;
	unsigned n_parents = 0;

	if (*name == '/')
		return sw_asprintf(PROJECTS_DIR "/%s/host%s", stack, name);
	for (; sw_streq(name, "..") || sw_skip_prefix(name, "../") != NULL; n_parents++)
		name += name[2] == 0 ? 2 : 3;
	path = n_parents == 0
		       ? sw_asprintf(PROJECTS_DIR "/%s/files/%s", stack, name)
		       : sw_asprintf(PROJECTS_DIR "/%s/parent-%u/%s", stack, n_parents, name);
	return sw_path_clean(path);
}

bool project_tree_is_valid(const char *tree)
{
	return strspn(tree, "0123456789abcdef") == 64 && tree[64] == 0;
}

bool project_mount_is_valid(const Pb__Mount *m)
{
	const Pb__ProjectMount *p = m->project;
	const char *stack = sw_skip_prefix(m->source, PROJECTS_DIR "/");
	const char *place = stack != NULL ? strchr(stack, '/') : NULL;
	sw_autofree char *clean = sw_path_clean(m->source);

	if (m->type != PB__MOUNT_TYPE__MOUNT_BIND || place == NULL || *stack == '.' ||
	    !sw_streq(clean, m->source))
		return false;
	return (sw_path_is_within(place, "/files") || sw_skip_prefix(place, "/parent-") != NULL ||
		sw_skip_prefix(place, "/host/") != NULL) &&
	       (*p->tree != 0 ? project_tree_is_valid(p->tree) : p->shared && !p->is_file) &&
	       (p->shared || m->read_only) && (*p->host_path == 0 || *p->host_path == '/');
}

char *project_mount_stack(const Pb__Mount *m)
{
	const char *stack = m->source + sizeof PROJECTS_DIR;

	return sw_strndup(stack, strcspn(stack, "/"));
}

const char *project_mount_place(const Pb__Mount *m)
{
	return strchr(m->source + sizeof PROJECTS_DIR, '/') + 1;
}

char *project_mount_name(const Pb__Mount *m)
{
	const char *place = project_mount_place(m), *number = sw_skip_prefix(place, "parent-");
	struct sw_buf b = SW_BUF_INIT(PATH_MAX);

	if (sw_skip_prefix(place, "host/") == NULL)
		sw_buf_add_str(&b, number != NULL ? ".." : ".");
	for (long i = number != NULL ? strtol(number, NULL, 10) : 0; i > 1 && !b.overflow; i--)
		sw_buf_add_str(&b, "/..");
	sw_buf_add_str(&b, sw_strchr_or_end(place, '/'));
	return sw_buf_take(&b);
}
