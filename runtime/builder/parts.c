#include "runtime/builder/parts.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "runtime/builder/context_internal.h"
#include "runtime/builder/front/glob.h"

#include <string.h>
#include <sys/stat.h>

static size_t parent_length(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? (size_t)(slash - path) : 0;
}

/* Returns NULL at the top, and for a directory that the client did not list. */
static const struct entry *parent_of(const struct bld_context *c, const struct entry *e)
{
	sw_autofree char *path = sw_strndup(e->path, parent_length(e->path));

	return context_find_entry(c, path);
}

/* Sets the part's bit for the entry, and for the directories that lead to it. */
static void add_to_part(const struct bld_context *c, const struct entry *e, uint32_t bit,
			uint32_t *bits)
{
	for (; e != NULL && (bits[e - c->entries] & bit) == 0; e = parent_of(c, e))
		bits[e - c->entries] |= bit;
}

static bool is_plain_directory(const struct bld_context *c, const char *path)
{
	const struct entry *e = context_find_entry(c, path);

	return *path == 0 || (e != NULL && S_ISDIR(e->mode) && !bld_glob_has_wildcard(path));
}

static struct bld_context *select_part(const struct bld_context *c, const uint32_t *bits,
				       uint32_t bit)
{
	struct bld_context *part = bld_context_new(c->pool_dir);

	part->borrows_entries = true;
	for (size_t i = 0; i < c->n_entries; i++) {
		if ((bits[i] & bit) == 0)
			continue;
		sw_grow(part->entries, part->cap_entries, part->n_entries + 1);
		part->entries[part->n_entries++] = c->entries[i];
	}
	return part;
}

struct bld_parts bld_context_divide(const struct bld_context *c, const char *source)
{
	sw_autofree char *absolute = sw_asprintf("/%s", source), *clean = sw_path_clean(absolute);
	sw_autofree char *prefix = sw_asprintf("%s%s", clean + 1, clean[1] != 0 ? "/" : "");
	sw_autofree uint32_t *bits = NULL;
	struct bld_parts parts = {0};
	size_t n_selected = 0;
	uint32_t used = 0;

	if (c->n_entries < BLD_PARTS_MIN_ENTRIES || !is_plain_directory(c, clean + 1))
		return parts;
	bits = sw_new_n(uint32_t, c->n_entries);
	for (const struct entry *e = c->entries; e < c->entries + c->n_entries; e++) {
		uint32_t bit;

		if (sw_skip_prefix(e->path, prefix) == NULL)
			continue;
		bit = 1U << sw_hash(e->path,
				    S_ISDIR(e->mode) ? strlen(e->path) : parent_length(e->path)) %
				    BLD_N_PARTS;
		add_to_part(c, e, bit, bits);
		used |= bit;
		n_selected++;
	}
	for (unsigned i = 0; n_selected >= BLD_PARTS_MIN_ENTRIES && i < BLD_N_PARTS; i++)
		if ((used & 1U << i) != 0)
			parts.contexts[parts.n++] = select_part(c, bits, 1U << i);
	return parts;
}

void bld_parts_fini(struct bld_parts *parts)
{
	while (parts->n > 0)
		bld_context_free(parts->contexts[--parts->n]);
}
