#include "agent/project/marks.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#define ATTRIBUTE "trusted.swarm.placed"

/* ext4 has 4 KiB for all of a file's attributes. A mark leaves half of that to containers. */
enum { VERSION = 1, ITEMS_MAX = 120 };
enum { SINGLE_SYNCS_MAX = 64 };

struct stored_mark {
	struct mark_head head;
	struct mark_item items[ITEMS_MAX];
};
_Static_assert(sizeof(struct mark_item) == 16 && sizeof(struct mark_head) == 38,
	       "marks are stored, so their layout must not change");

/* ---- items ---- */

static void put_number(uint8_t *ret, size_t size, uint32_t number)
{
	for (size_t i = 0; i < size; i++)
		ret[i] = (uint8_t)(number >> 8 * i);
}

static uint32_t get_number(const uint8_t *bytes, size_t size)
{
	uint32_t number = 0;

	for (size_t i = 0; i < size; i++)
		number |= (uint32_t)bytes[i] << 8 * i;
	return number;
}

static void put_hash(uint8_t *ret, size_t size, const void *data, size_t n)
{
	uint8_t digest[SW_SHA256_SIZE];

	sw_sha256_of(data, n, digest);
	memcpy(ret, digest, size);
}

static void hash_name(const char *path, uint8_t ret[MARK_HASH_SIZE])
{
	put_hash(ret, MARK_HASH_SIZE, basename(path), strlen(basename(path)));
}

struct mark_item mark_item_of(const Pb__ProjectEntry *e, const char *path)
{
	struct mark_item item = {0};
	uint8_t owner[8];

	hash_name(path, item.name);
	if (S_ISLNK(e->mode))
		put_hash(item.content, sizeof item.content, e->link, strlen(e->link));
	else if (e->digest.len >= sizeof item.content)
		memcpy(item.content, e->digest.data, sizeof item.content);
	put_number(item.mode, sizeof item.mode, e->mode);
	put_number(owner, 4, e->uid);
	put_number(owner + 4, 4, e->gid);
	put_hash(item.owner, sizeof item.owner, owner, sizeof owner);
	return item;
}

uint32_t mark_item_mode(const struct mark_item *item)
{
	return get_number(item->mode, sizeof item->mode);
}

uint32_t mark_count_placed(const struct mark *m)
{
	return get_number(m->head.n_placed, sizeof m->head.n_placed);
}

struct mark_item *mark_find(const struct mark *m, const char *path)
{
	uint8_t name[MARK_HASH_SIZE];

	hash_name(path, name);
	for (size_t i = 0; i < m->n_items; i++)
		if (memcmp(m->items[i].name, name, sizeof name) == 0)
			return &m->items[i];
	return NULL;
}

/* ---- reading and writing ---- */

static struct mark *mark_new(const char *path)
{
	struct mark *m = sw_new(struct mark);

	m->head.version = VERSION;
	m->is_new = true;
	hash_name(path, m->head.self.name);
	return m;
}

void mark_free(void *mark)
{
	if (mark != NULL)
		free(((struct mark *)mark)->items);
	free(mark);
}

static struct mark *read_under_any_name(const struct workdir *w, const char *path)
{
	sw_autoclose int fd = workdir_open_entry(w, path);
	struct stored_mark stored;
	ssize_t size = fd >= 0 ? fgetxattr(fd, ATTRIBUTE, &stored, sizeof stored) : -1;
	struct mark *m;

	if (size < (ssize_t)sizeof stored.head || stored.head.version != VERSION)
		return NULL;
	m = sw_new(struct mark);
	m->head = stored.head;
	m->n_items = ((size_t)size - sizeof stored.head) / sizeof *stored.items;
	sw_grow(m->items, m->cap_items, m->n_items + 1);
	memcpy(m->items, stored.items, m->n_items * sizeof *stored.items);
	return m;
}

static void write_to_fd(int fd, const struct mark *m, bool sync)
{
	struct stored_mark stored = {m->head};

	SW_ASSERT(m->n_items <= ITEMS_MAX);
	for (size_t i = 0; i < m->n_items; i++)
		stored.items[i] = m->items[i];
	if (fsetxattr(fd, ATTRIBUTE, &stored, sizeof stored.head + m->n_items * sizeof *m->items,
		      0) != 0)
		(void)fremovexattr(fd, ATTRIBUTE);
	if (sync)
		(void)fsync(fd);
}

static void mark_write(const struct workdir *w, const char *path, const struct mark *m, bool sync)
{
	sw_autoclose int fd = workdir_open_entry(w, path);

	if (fd >= 0)
		write_to_fd(fd, m, sync);
}

static bool has_name(const struct mark *m, const char *path)
{
	uint8_t name[MARK_HASH_SIZE];

	hash_name(path, name);
	return memcmp(m->head.self.name, name, sizeof name) == 0;
}

struct mark *mark_read(const struct workdir *w, const char *path)
{
	struct mark *m = read_under_any_name(w, path);

	if (m != NULL &&
	    !has_name(m, path)) /* a container has renamed it, so it is the container's */
		mark_free(take_ptr(&m));
	return m;
}

struct mark *mark_read_root(const struct workdir *w, const char *place)
{
	struct mark *m = read_under_any_name(w, place);

	/* Such a mark is the business of the directory around the file. */
	if (m != NULL && S_ISREG(mark_item_mode(&m->head.self)))
		mark_free(take_ptr(&m));
	if (m != NULL && !has_name(m, place)) {
		hash_name(place, m->head.self.name);
		mark_write(w, place, m, /* sync */ true);
	}
	return m;
}

void mark_as_new(int fd, const char *place)
{
	struct mark *m = mark_new(place);

	write_to_fd(fd, m, /* sync */ true);
	mark_free(m);
}

/* ---- changes ---- */

struct update {
	const struct workdir *workdir;
	struct sw_strmap marks; /* of the directories that change, by path */
	bool sync_each;
};

static struct mark *edit_directory(struct update *u, const char *path)
{
	struct mark *m = sw_strmap_get(&u->marks, path);

	if (m == NULL) {
		m = mark_read(u->workdir, path) ?: mark_new(path);
		sw_strmap_set(&u->marks, path, m);
	}
	return m;
}

static void put_item(struct update *u, struct mark *dir, const Pb__ProjectEntry *e)
{
	struct mark_item *item = mark_find(dir, e->path);

	if (item == NULL && dir->n_items < ITEMS_MAX) {
		sw_grow(dir->items, dir->cap_items, dir->n_items + 1);
		item = &dir->items[dir->n_items++];
	}
	if (item != NULL) {
		*item = mark_item_of(e, e->path);
		return;
	}
	dir->head.flags |= MARK_IS_PARTIAL;
	if (S_ISREG(e->mode))
		mark_write(u->workdir, e->path,
			   &(struct mark){.head = {VERSION, .self = mark_item_of(e, e->path)}},
			   u->sync_each);
}

/* What a container has changed stays on disk, and must not pass for placed any more. */
static void remove_item(struct update *u, struct mark *dir, const char *path)
{
	struct mark_item *item = dir != NULL ? mark_find(dir, path) : NULL;
	sw_autoclose int fd = workdir_open_entry(u->workdir, path);

	if (item != NULL)
		*item = dir->items[--dir->n_items];
	if (fd >= 0)
		(void)fremovexattr(fd, ATTRIBUTE);
}

static void note_change(struct update *u, const Pb__ProjectEntry *change)
{
	sw_autofree char *parent_path = entry_path_parent(change->path);
	const Pb__ProjectEntry *parent = listing_find(u->workdir->placed, parent_path);
	struct mark *dir =
		parent != NULL && S_ISDIR(parent->mode) ? edit_directory(u, parent_path) : NULL;

	if (change->mode == 0)
		remove_item(u, dir, change->path);
	else if (dir != NULL)
		put_item(u, dir, change);
	if (S_ISDIR(change->mode))
		edit_directory(u, change->path)->head.self = mark_item_of(change, change->path);
}

/* A mark stands for the whole directory, so a new one also gets the entries that did not change. */
static void complete_marks(struct update *u)
{
	const Pb__ProjectListing *placed = u->workdir->placed;

	for (size_t i = 0; i < placed->n_entries; i++) {
		const Pb__ProjectEntry *e = placed->entries[i];
		sw_autofree char *parent_path = entry_path_parent(e->path);
		struct mark *own = sw_strmap_get(&u->marks, e->path),
			    *dir = sw_strmap_get(&u->marks, parent_path);

		if (own != NULL && own->is_new)
			own->head.self = mark_item_of(e, e->path);
		if (dir == NULL)
			continue;
		dir->n_on_record++;
		if (dir->is_new)
			put_item(u, dir, e);
	}
}

void marks_note_changes(const struct workdir *w, const Pb__ProjectListing *changes)
{
	struct update u = {w, .sync_each = changes->n_entries <= SINGLE_SYNCS_MAX};

	for (size_t i = 0; i < changes->n_entries; i++)
		note_change(&u, changes->entries[i]);
	complete_marks(&u);
	for (size_t i = 0; i < u.marks.n_entries; i++) {
		struct mark *m = u.marks.entries[i].value;

		put_number(m->head.n_placed, sizeof m->head.n_placed, m->n_on_record);
		mark_write(w, u.marks.entries[i].key, m, u.sync_each);
	}
	if (!u.sync_each)
		(void)syncfs(w->fd);
	sw_strmap_fini(&u.marks, mark_free);
}

void marks_set_tree(const struct workdir *w, const char *place, const char *tree)
{
	struct mark *m = mark_read_root(w, place);

	if (m != NULL && strncmp(m->head.tree, tree, MARK_TREE_SIZE) != 0) {
		memset(m->head.tree, 0, MARK_TREE_SIZE);
		memcpy(m->head.tree, tree, strnlen(tree, MARK_TREE_SIZE));
		mark_write(w, place, m, /* sync */ true);
	}
	mark_free(m);
}

void marks_set_written(const struct workdir *w, const char *place)
{
	struct mark *m = mark_read_root(w, place);

	if (m != NULL && mark_item_mode(&m->head.self) != 0 && !(m->head.flags & MARK_IS_WRITTEN)) {
		m->head.flags |= MARK_IS_WRITTEN;
		mark_write(w, place, m, /* sync */ true);
	}
	mark_free(m);
}

bool marks_say_written(const struct workdir *w, const char *place)
{
	struct mark *m = mark_read_root(w, place);
	bool is_written = m != NULL && (m->head.flags & MARK_IS_WRITTEN);

	mark_free(m);
	return is_written;
}
