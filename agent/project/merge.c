#include "agent/project/merge.h"

#include "agent/project/marks.h"
#include "agent/project/recall.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

enum { SINGLE_SYNCS_MAX = 64 };

/* ---- planning ---- */

static bool is_dir(const Pb__ProjectEntry *e)
{
	return e != NULL && S_ISDIR(e->mode);
}

static bool has_same_owner(const Pb__ProjectEntry *a, const Pb__ProjectEntry *b)
{
	return a->uid == b->uid && a->gid == b->gid;
}

static void list_changes(struct merge *m)
{
	const Pb__ProjectListing *old = m->workdir->placed, *new = m->tree->listing;
	const Pb__ProjectEntry removal = PB__PROJECT_ENTRY__INIT;

	m->changes = listing_new();
	m->is_first = true;
	for (size_t i = 0; i < old->n_entries; i++) {
		const char *path = entry_path_below(old->entries[i]->path, m->place);

		m->is_first &= path == NULL;
		if (path != NULL && listing_find(new, path) == NULL)
			listing_add(m->changes, &removal, old->entries[i]->path);
	}
	for (size_t i = 0; i < new->n_entries; i++) {
		sw_autofree char *path = entry_path_join(m->place, new->entries[i]->path);
		const Pb__ProjectEntry *before = listing_find(old, path);

		if (before == NULL || before->mode != new->entries[i]->mode ||
		    !has_same_owner(before, new->entries[i]) ||
		    !entry_same_content(before, new->entries[i]))
			listing_add(m->changes, new->entries[i], path);
	}
	listing_sort(m->changes);
}

/*
 * Once containers have written to a place, it is data, and a checkout that lacks a file is no
 * reason to delete it. Such files stay on record. Returns whether any change was dropped.
 */
static bool withhold_removals(struct merge *m)
{
	Pb__ProjectListing *l = m->changes;
	size_t n_kept = 0;
	bool has_removals = false;

	for (size_t i = 0; i < l->n_entries; i++)
		has_removals |= l->entries[i]->mode == 0;
	if (!has_removals || !workdir_is_written(m->workdir, m->place, NULL))
		return false;
	for (size_t i = 0; i < l->n_entries; i++)
		if (l->entries[i]->mode != 0)
			l->entries[n_kept++] = l->entries[i];
		else
			msg_free(&l->entries[i]->base);
	l->n_entries = n_kept;
	return true;
}

/* Whether the directory holds nothing but what the changes remove. */
static bool will_be_empty(const struct merge *m, const char *dir)
{
	sw_auto(scan) struct scan s = {0};

	if (workdir_scan(m->workdir, dir, &s) != 0 || s.first_special != NULL)
		return false;
	for (size_t i = 0; i < s.listing->n_entries; i++) {
		sw_autofree char *path = entry_path_join(dir, s.listing->entries[i]->path);

		if (listing_find(m->changes, path) == NULL)
			return false;
	}
	return true;
}

/* Such a change loses nothing, whatever a container has done to the entry. */
static bool is_about_attributes(const Pb__ProjectEntry *old, const Pb__ProjectEntry *new)
{
	return old != NULL && entry_same_content(old, new);
}

static bool will_have_parent(const struct merge *m, const char *path)
{
	sw_autofree char *parent = entry_path_parent(path);
	sw_autoclose int fd = workdir_open_parent(m->workdir, path);
	const Pb__ProjectEntry *change = listing_find(m->changes, parent);

	return fd >= 0 || sw_streq(path, m->place) ||
	       (change != NULL &&
		!is_about_attributes(listing_find(m->workdir->placed, parent), change));
}

static bool is_conflict(const struct merge *m, const Pb__ProjectEntry *change)
{
	const Pb__ProjectEntry *old = listing_find(m->workdir->placed, change->path);
	const Pb__ProjectEntry *new = change->mode != 0 ? change : NULL;
	sw_automsg Pb__ProjectEntry *found = workdir_look(m->workdir, change->path);

	if (entry_same_content(found, new) || is_about_attributes(old, new))
		return false;
	if (is_dir(found) && new != NULL)
		return !will_be_empty(m, change->path);
	return !entry_same_content(found, old) ||
	       (found == NULL && !will_have_parent(m, change->path));
}

static void find_conflict(struct merge *m)
{
	for (size_t i = 0; m->conflict == NULL && i < m->changes->n_entries; i++) {
		const Pb__ProjectEntry *change = m->changes->entries[i];

		if (!is_conflict(m, change))
			continue;
		m->conflict = entry_path_below(change->path, m->place);
		m->would_remove = change->mode != 0 && !is_dir(change) &&
				  is_dir(listing_find(m->workdir->placed, change->path));
	}
}

int merge_foresee(struct merge *m, struct sw_error *err)
{
	struct workdir *w = m->workdir;
	int rc = workdir_load(w, err);

	if (rc == 0 && recall_place(w, m->place, m->tree->listing, m->tree_id))
		rc = workdir_save(w, NULL, err);
	if (rc != 0)
		return rc;
	list_changes(m);
	withhold_removals(m);
	find_conflict(m);
	return 0;
}

int merge_plan(struct merge *m, struct sw_error *err)
{
	struct workdir *w = m->workdir;
	uint64_t n_bytes = 0;
	int rc = merge_foresee(m, err);

	if (rc != 0)
		return rc;
	if (m->changes->n_entries == 0)
		marks_set_tree(w, m->place, m->tree_id);
	for (size_t i = 0; m->conflict == NULL && i < m->changes->n_entries; i++)
		n_bytes += entry_disk_size(m->changes->entries[i]);
	return n_bytes > 0 ? sw_check_disk_room(w->path, n_bytes, err) : 0;
}

void merge_fini(struct merge *m)
{
	msg_free((ProtobufCMessage *)m->changes);
}

/* ---- replaced files ---- */

static char *replaced_dir(const char *place)
{
	return sw_asprintf("replaced/%s", sw_id_format(sw_hash_str(place)).text);
}

static char *replaced_prefix(const Pb__ProjectEntry *e)
{
	return sw_asprintf("%s-", sw_id_format(sw_hash(e->digest.data, e->digest.len)).text);
}

static bool keep_replaced_file(const struct merge *m, int parent_fd, const Pb__ProjectEntry *old)
{
	sw_autofree char *dir = replaced_dir(m->place), *prefix = replaced_prefix(old),
			 *path = NULL;
	struct stat st;

	if (workdir_make_dirs(m->workdir, dir, NULL) != 0 ||
	    fstatat(parent_fd, basename(m->place), &st, AT_SYMLINK_NOFOLLOW) != 0)
		return false;
	path = sw_asprintf("%s/%s%llu", dir, prefix, (unsigned long long)st.st_ino);
	return linkat(parent_fd, basename(m->place), m->workdir->fd, path, 0) == 0 ||
	       errno == EEXIST;
}

char *merge_find_late_write(const struct workdir *w, const char *place, bool prune)
{
	sw_autofree char *dir = replaced_dir(place);
	sw_auto(scan) struct scan s = {0};
	char *written = NULL;

	(void)!workdir_scan(w, dir, &s); /* there may be none */
	for (size_t i = 1; i < s.listing->n_entries; i++) {
		sw_autofree char *path = entry_path_join(dir, s.listing->entries[i]->path);
		sw_automsg Pb__ProjectEntry *found = workdir_look(w, path);
		sw_autofree char *prefix = found != NULL ? replaced_prefix(found) : NULL;

		if (prefix != NULL && sw_skip_prefix(basename(path), prefix) == NULL)
			written = written ?: entry_path_join(w->path, path);
		else if (prune)
			unlinkat(w->fd, path, 0);
	}
	return written;
}

/* ---- applying ---- */

static char *staged_path(const char *scratch, size_t change_index)
{
	return sw_asprintf("%s/%zu", scratch, change_index);
}

/* Writes the new entries aside first, so that a full disk changes nothing. */
static int stage(const struct merge *m, const char *scratch, struct sw_error *err)
{
	int rc = scratch_reset(scratch, err);

	for (size_t i = 0, k = 0; rc == 0 && i < m->changes->n_entries; i++) {
		const char *path = entry_path_below(m->changes->entries[i]->path, m->place);
		sw_autofree char *staged = staged_path(scratch, i);

		if (m->changes->entries[i]->mode == 0)
			continue;
		while (!sw_streq(m->tree->listing->entries[k]->path, path)) /* both are sorted */
			k++;
		rc = tree_write_entry(m->tree, k, staged, err);
	}
	return rc ?: scratch_sync(scratch, err);
}

/* The functions below look once more, and skip an entry that a container has just changed. */

static bool remove_entry(const struct merge *m, const Pb__ProjectEntry *change)
{
	const Pb__ProjectEntry *old = listing_find(m->workdir->placed, change->path);
	sw_autoclose int parent_fd = workdir_open_parent(m->workdir, change->path);
	sw_automsg Pb__ProjectEntry *found = workdir_look(m->workdir, change->path);

	if (found == NULL || is_about_attributes(old, change) ||
	    (change->mode != 0 && is_dir(found) == is_dir(change)))
		return true;
	if (is_dir(found)) /* it stays if a container has put something in it */
		return unlinkat(parent_fd, basename(change->path), AT_REMOVEDIR) == 0 ||
		       errno == ENOTEMPTY;
	return !entry_same_content(found, old) ||
	       unlinkat(parent_fd, basename(change->path), 0) == 0;
}

/* The node may have made the directory, for a mount inside it or for a reset. */
static bool is_bare(const Pb__ProjectEntry *old, const Pb__ProjectEntry *found)
{
	return old == NULL && found->uid == 0 && found->mode == (S_IFDIR | 0755);
}

static bool holds_containers_files(const struct merge *m, const char *dir)
{
	sw_auto(scan) struct scan s = {0};

	if (workdir_scan(m->workdir, dir, &s) != 0)
		return true;
	for (size_t i = 0; i < s.listing->n_entries; i++) {
		sw_autofree char *path = entry_path_join(dir, s.listing->entries[i]->path);

		if (!is_dir(s.listing->entries[i]) &&
		    listing_find(m->workdir->placed, path) == NULL)
			return true;
	}
	return false;
}

static bool changes_mode(const struct merge *m, const Pb__ProjectEntry *change)
{
	const Pb__ProjectEntry *old =
		change != NULL ? listing_find(m->workdir->placed, change->path) : NULL;

	return old != NULL && change->mode != 0 && change->mode != old->mode;
}

/* This must be asked before anything is changed. It reads the place, so only if it matters. */
static bool changes_modes_of_data(const struct merge *m)
{
	for (size_t i = 0; i < m->changes->n_entries; i++)
		if (changes_mode(m, m->changes->entries[i]))
			return workdir_is_written(m->workdir, m->place, NULL);
	return false;
}

/* The usual umasks differ only in the write bits. Any other changes the file's directory too. */
static bool may_come_from_umask(const struct merge *m, const Pb__ProjectEntry *old,
				const Pb__ProjectEntry *new)
{
	sw_autofree char *parent = entry_path_parent(new->path);
	uint32_t changed_bits = old->mode ^ new->mode;

	return (changed_bits & ~(uint32_t)(S_IWGRP | S_IWOTH)) == 0 ||
	       changes_mode(m, listing_find(m->changes, parent));
}

/* Returns `mode`, made executable for its readers or for nobody, as git would. */
static uint32_t with_execute_bits(uint32_t mode, bool is_executable)
{
	uint32_t read_bits = mode & (S_IRUSR | S_IRGRP | S_IROTH);

	return is_executable ? mode | read_bits >> 2
			     : mode & ~(uint32_t)(S_IXUSR | S_IXGRP | S_IXOTH);
}

/*
 * A checkout's modes are mostly an accident of its umask, while programs depend on those of their
 * data. So data keeps its mode, except where the change to a file of the project must be meant.
 */
static uint32_t choose_mode(const struct merge *m, const Pb__ProjectEntry *old,
			    const Pb__ProjectEntry *new, const Pb__ProjectEntry *found)
{
	if (is_bare(old, found) && !holds_containers_files(m, new->path))
		return new->mode;
	if (old == NULL || old->mode == new->mode)
		return found->mode;
	if (!m->is_data && found->mode == old->mode)
		return new->mode;
	if (!S_ISREG(new->mode) || !entry_same_content(found, old))
		return found->mode;
	if (!may_come_from_umask(m, old, new))
		return new->mode;
	if (((old->mode ^ new->mode) & S_IXUSR) != 0)
		return with_execute_bits(found->mode, (new->mode &S_IXUSR) != 0);
	return found->mode;
}

/* Returns the entry with the owner and mode that it is to have. An owner that a container has set stays. */
static Pb__ProjectEntry choose_attributes(const struct merge *m, const Pb__ProjectEntry *old,
					  const Pb__ProjectEntry *new,
					  const Pb__ProjectEntry *found)
{
	Pb__ProjectEntry e = *new;

	if ((found->mode & S_IFMT) != (new->mode &S_IFMT))
		return e;
	e.mode = choose_mode(m, old, new, found);
	if (!is_bare(old, found) && (old == NULL || !has_same_owner(found, old))) {
		e.uid = found->uid;
		e.gid = found->gid;
	}
	return e;
}

/* Keeps the inode, which a container may have mounted. */
static bool set_attributes(const struct merge *m, int parent_fd, const Pb__ProjectEntry *e)
{
	sw_autoclose int fd = -1;

	if (S_ISLNK(e->mode))
		return fchownat(parent_fd, basename(e->path), e->uid, e->gid,
				AT_SYMLINK_NOFOLLOW) == 0;
	fd = workdir_open_entry(m->workdir, e->path);
	return fd >= 0 && fchown(fd, e->uid, e->gid) == 0 && fchmod(fd, e->mode & ALLPERMS) == 0;
}

/* A container may swap the name for a link, so the file gets a name only once it is finished. */
static bool copy_staged_file(const char *staged, int parent_fd, const char *name,
			     const Pb__ProjectEntry *e)
{
	sw_autoclose int in = open(staged, O_RDONLY | O_CLOEXEC);
	sw_autoclose int out = openat(parent_fd, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
	ssize_t n;

	while ((n = sendfile(out, in, NULL, 1 << 24)) > 0)
		;
	return n == 0 && fchown(out, e->uid, e->gid) == 0 && fchmod(out, e->mode & ALLPERMS) == 0 &&
	       fsync(out) == 0 && linkat(out, "", parent_fd, name, AT_EMPTY_PATH) == 0;
}

/* No rename leads onto a synchronous standby's disk, so there the entry is staged once more. */
static bool move_staged(const struct merge *m, const char *staged, int parent_fd,
			const Pb__ProjectEntry *e, unsigned flags)
{
	static const char beside[] = ".swarm-staged";
	const char *name = basename(e->path);

	if (renameat2(AT_FDCWD, staged, parent_fd, name, flags) == 0)
		return true;
	if (errno != EXDEV)
		return errno == EINVAL && renameat(AT_FDCWD, staged, parent_fd, name) == 0;
	if (is_dir(e))
		return mkdirat(parent_fd, name, 0755) == 0 && set_attributes(m, parent_fd, e);
	(void)unlinkat(parent_fd, beside, 0);
	if (S_ISLNK(e->mode) ? symlinkat(e->link, parent_fd, beside) != 0
			     : !copy_staged_file(staged, parent_fd, beside, e))
		return false;
	return renameat2(parent_fd, beside, parent_fd, name, flags) == 0 &&
	       (!S_ISLNK(e->mode) || set_attributes(m, parent_fd, e));
}

static bool put_entry(struct merge *m, const Pb__ProjectEntry *new, const char *staged)
{
	const Pb__ProjectEntry *old = listing_find(m->workdir->placed, new->path);
	sw_autoclose int parent_fd = workdir_open_parent(m->workdir, new->path);
	sw_automsg Pb__ProjectEntry *found = workdir_look(m->workdir, new->path);
	Pb__ProjectEntry wanted;

	if (is_about_attributes(old, new) &&
	    (found == NULL || (found->mode & S_IFMT) != (new->mode &S_IFMT)))
		return true;
	if (found == NULL)
		return move_staged(m, staged, parent_fd, new, RENAME_NOREPLACE);
	wanted = choose_attributes(m, old, new, found);
	if (entry_same_content(found, new) || is_about_attributes(old, new))
		return (wanted.mode == found->mode && has_same_owner(&wanted, found)) ||
		       set_attributes(m, parent_fd, &wanted);
	if (old == NULL || !entry_same_content(found, old)) {
		m->conflict = entry_path_below(new->path, m->place);
		return true;
	}
	if (S_ISREG(new->mode) && (chown(staged, wanted.uid, wanted.gid) != 0 ||
				   chmod(staged, wanted.mode & ALLPERMS) != 0))
		return false;
	return (!sw_streq(new->path, m->place) || keep_replaced_file(m, parent_fd, old)) &&
	       move_staged(m, staged, parent_fd, &wanted, 0);
}

static bool sync_changes(const struct merge *m)
{
	if (m->changes->n_entries > SINGLE_SYNCS_MAX) {
		sw_autoclose int fd = workdir_open_entry(m->workdir, m->place);

		return syncfs(fd >= 0 ? fd : m->workdir->fd) == 0;
	}
	for (size_t i = 0; i < m->changes->n_entries; i++) {
		sw_autoclose int fd = workdir_open_parent(m->workdir, m->changes->entries[i]->path);

		if (fd >= 0 && fsync(fd) != 0)
			return false;
	}
	return true;
}

static int commit(struct merge *m, const char *scratch, struct sw_error *err)
{
	Pb__ProjectEntry *const *changes = m->changes->entries;
	struct workdir *w = m->workdir;
	sw_autofree char *parent = entry_path_parent(m->place);
	int rc = workdir_make_dirs(w, parent, err) ?: workdir_save(w, m->changes, err);

	marks_set_tree(w, m->place, "");
	for (size_t i = m->changes->n_entries; rc == 0 && i-- > 0;)
		if (!remove_entry(m, changes[i]))
			rc = sw_fail_sys(err, errno, "can't remove %s/%s", w->path,
					 changes[i]->path);
	for (size_t i = 0; rc == 0 && m->conflict == NULL && i < m->changes->n_entries; i++) {
		sw_autofree char *staged = staged_path(scratch, i);

		if (changes[i]->mode != 0 && !put_entry(m, changes[i], staged))
			rc = sw_fail_sys(err, errno, "can't write %s/%s", w->path,
					 changes[i]->path);
	}
	if (rc == 0 && !sync_changes(m))
		rc = sw_fail_sys(err, errno, "can't write to %s", w->path);
	if (rc != 0 || m->conflict != NULL) { /* the next load finds out what was done */
		msg_free((ProtobufCMessage *)take_ptr(&w->placed));
		return rc;
	}
	workdir_note_changes(w, m->changes);
	marks_note_changes(w, m->changes);
	marks_set_tree(w, m->place, m->tree_id);
	return workdir_save(w, NULL, err);
}

int merge_remove(struct workdir *w, const char *place, Pb__ProjectListing *removals,
		 struct sw_error *err)
{
	struct merge m = {w, place, .tree_id = "", .changes = removals};

	return removals->n_entries > 0 ? commit(&m, /* scratch */ "", err) : 0;
}

int merge_apply(struct merge *m, struct sw_error *err)
{
	sw_autofree char *scratch = entry_path_join(m->workdir->path, "scratch");
	int rc;

	if (m->conflict != NULL || m->changes->n_entries == 0)
		return 0;
	rc = stage(m, scratch, err);
	if (rc == 0 && withhold_removals(m)) /* a first write came meanwhile */
		rc = stage(m, scratch, err);
	if (rc == 0)
		find_conflict(m);
	if (rc == 0 && m->conflict == NULL) {
		m->is_data = changes_modes_of_data(m);
		rc = commit(m, scratch, err);
	}
	(void)!sw_remove_tree(scratch, NULL);
	return rc;
}
