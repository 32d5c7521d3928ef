#include "runtime/project/listing.h"

#include "base/digest.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "proto/msg.h"

#include <sys/stat.h>

Pb__ProjectListing *listing_new(void)
{
	return msg_new(&pb__project_listing__descriptor);
}

void listing_add(Pb__ProjectListing *l, const Pb__ProjectEntry *e, const char *path)
{
	Pb__ProjectEntry copy = *e;

	copy.path = (char *)path;
	msg_add(&l->entries, &l->n_entries, msg_clone(&copy.base));
}

static int compare_path_to_entry(const void *path, const void *entry)
{
	return strcmp(path, (*(Pb__ProjectEntry *const *)entry)->path);
}

static int compare_entries(const void *a, const void *b)
{
	return compare_path_to_entry((*(Pb__ProjectEntry *const *)a)->path, b);
}

void listing_sort(Pb__ProjectListing *l)
{
	if (l->n_entries > 0)
		qsort(l->entries, l->n_entries, sizeof(Pb__ProjectEntry *), compare_entries);
}

Pb__ProjectEntry *listing_find(const Pb__ProjectListing *l, const char *path)
{
	Pb__ProjectEntry **found =
		l->n_entries == 0 ? NULL
				  : bsearch(path, l->entries, l->n_entries,
					    sizeof(Pb__ProjectEntry *), compare_path_to_entry);

	return found != NULL ? *found : NULL;
}

static bool has_valid_type(const Pb__ProjectEntry *e)
{
	if (S_ISREG(e->mode))
		return e->digest.len == SW_SHA256_SIZE && e->size <= PROJECT_BYTES_MAX;
	return e->size == 0 &&
	       (S_ISDIR(e->mode) || (S_ISLNK(e->mode) && *e->link != 0 && *e->path != 0));
}

static bool has_valid_path(const Pb__ProjectListing *l, const Pb__ProjectEntry *e)
{
	sw_autofree char *dir = entry_path_parent(e->path);
	const Pb__ProjectEntry *parent = listing_find(l, dir);
	const char *name = sw_basename(e->path);

	return parent != NULL && S_ISDIR(parent->mode) && *e->path != '/' && *name != 0 &&
	       !sw_streq(name, ".") && !sw_streq(name, "..");
}

bool listing_is_valid(const Pb__ProjectListing *l)
{
	uint64_t n_bytes = 0;

	if (l->n_entries == 0 || l->n_entries > PROJECT_ENTRIES_MAX || *l->entries[0]->path != 0)
		return false;
	for (size_t i = 0; i < l->n_entries; i++) {
		const Pb__ProjectEntry *e = l->entries[i];

		if (!has_valid_type(e) ||
		    (i > 0 &&
		     (strcmp(l->entries[i - 1]->path, e->path) >= 0 || !has_valid_path(l, e))))
			return false;
		n_bytes += e->size;
	}
	return n_bytes <= PROJECT_BYTES_MAX;
}

bool entry_same_content(const Pb__ProjectEntry *a, const Pb__ProjectEntry *b)
{
	if (a == NULL || b == NULL)
		return a == b;
	return (a->mode & S_IFMT) == (b->mode & S_IFMT) && a->size == b->size &&
	       sw_streq(a->link, b->link) && a->digest.len == b->digest.len &&
	       (a->digest.len == 0 || memcmp(a->digest.data, b->digest.data, a->digest.len) == 0);
}

char *entry_path_join(const char *dir, const char *path)
{
	return sw_asprintf("%s%s%s", dir, *dir != 0 && *path != 0 ? "/" : "", path);
}

char *entry_path_parent(const char *path)
{
	const char *slash = strrchr(path, '/');

	return sw_strndup(path, slash != NULL ? (size_t)(slash - path) : 0);
}

const char *entry_path_below(const char *path, const char *dir)
{
	const char *rest = sw_skip_prefix(path, dir);

	if (rest == NULL || *rest == 0 || *dir == 0)
		return rest;
	return *rest == '/' ? rest + 1 : NULL;
}

void entry_path_hash(const char *path, uint8_t ret[ENTRY_PATH_HASH_SIZE])
{
	uint8_t digest[SW_SHA256_SIZE];

	sw_sha256_of(path, strlen(path), digest);
	memcpy(ret, digest, ENTRY_PATH_HASH_SIZE);
}

ProtobufCBinaryData listing_hash_paths(const Pb__ProjectListing *l)
{
	ProtobufCBinaryData hashes = {l->n_entries * ENTRY_PATH_HASH_SIZE};

	hashes.data = sw_alloc(hashes.len + 1);
	for (size_t i = 0; i < l->n_entries; i++)
		entry_path_hash(l->entries[i]->path, hashes.data + i * ENTRY_PATH_HASH_SIZE);
	return hashes;
}
