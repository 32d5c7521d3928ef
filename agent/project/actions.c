#include "agent/project/actions.h"

#include "agent/project/compare.h"
#include "agent/project/marks.h"
#include "agent/project/merge.h"
#include "agent/project/places.h"
#include "agent/project/recall.h"
#include "agent/project/reset.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

enum { NAMED_LEFTOVERS_MAX = 10, DEPTH_MAX = 128 };

static int compare_hashes(const void *a, const void *b)
{
	return memcmp(a, b, ENTRY_PATH_HASH_SIZE);
}

/* `paths` holds sorted hashes. */
static bool is_among(const ProtobufCBinaryData *paths, const char *path)
{
	uint8_t hash[ENTRY_PATH_HASH_SIZE];

	entry_path_hash(path, hash);
	return bsearch(hash, paths->data, paths->len / sizeof hash, sizeof hash, compare_hashes) !=
	       NULL;
}

/* Whether all that is below `dir` of the place is among `paths`. In doubt, it is not. */
static bool holds_only(const struct workdir *w, const char *place, const char *dir,
		       const ProtobufCBinaryData *paths, int depth)
{
	sw_autofree char *full_path = entry_path_join(place, dir);
	sw_autoclose int fd = workdir_open_path(w, full_path, O_RDONLY | O_DIRECTORY);
	DIR *stream = fd >= 0 && depth < DEPTH_MAX ? fdopendir(fd) : NULL;
	bool are_all_known = true;

	if (stream == NULL)
		return false;
	(void)take_fd(&fd); /* the stream owns it now */
	while (are_all_known) {
		errno = 0;
		const struct dirent *d = readdir(stream);

		if (d == NULL) {
			are_all_known = errno == 0;
			break;
		}
		if (sw_streq(d->d_name, ".") || sw_streq(d->d_name, ".."))
			continue;
		sw_autofree char *path = entry_path_join(dir, d->d_name);

		are_all_known = d->d_type != DT_UNKNOWN && is_among(paths, path);
		if (are_all_known && d->d_type == DT_DIR)
			are_all_known = holds_only(w, place, path, paths, depth + 1);
	}
	closedir(stream);
	return are_all_known;
}

/*
 * A leftover is on the disk, and not among `paths`. So the names alone can show that a place which a
 * project has filled has none, without the record or the marks of its files.
 */
static bool is_seeded_without_leftovers(const struct workdir *w, const char *place,
					const ProtobufCBinaryData *paths)
{
	if (paths->len < ENTRY_PATH_HASH_SIZE || !is_among(paths, ""))
		return false;
	struct mark *root = mark_read_root(w, place);
	bool is_seeded = root != NULL && mark_item_mode(&root->head.self) != 0;

	mark_free(root);
	return is_seeded && holds_only(w, place, "", paths, 0);
}

/* Returns 0 if nothing is there. */
static mode_t type_on_disk(const struct workdir *w, const char *path)
{
	sw_autoclose int fd = workdir_open_parent(w, path);
	struct stat st;

	return fstatat(fd, basename(path), &st, AT_SYMLINK_NOFOLLOW) == 0 ? st.st_mode & S_IFMT : 0;
}

/*
 * Returns a removal for each placed entry that is not among `paths`. What a container has deleted
 * stays on record, so that another checkout does not bring it back.
 */
static Pb__ProjectListing *list_leftovers(const struct workdir *w, const char *place,
					  const ProtobufCBinaryData *paths)
{
	Pb__ProjectListing *removals = listing_new();
	size_t n_paths = paths->len / ENTRY_PATH_HASH_SIZE;

	if (n_paths == 0) /* even an empty directory has its root, so the caller has not asked */
		return removals;
	for (size_t i = 0; i < w->placed->n_entries; i++) {
		const char *path = entry_path_below(w->placed->entries[i]->path, place);

		if (path != NULL && !is_among(paths, path) &&
		    type_on_disk(w, w->placed->entries[i]->path) != 0)
			listing_add(removals, &(Pb__ProjectEntry)PB__PROJECT_ENTRY__INIT,
				    w->placed->entries[i]->path);
	}
	return removals;
}

static bool is_file_on_disk(const struct workdir *w, const char *path)
{
	mode_t type = type_on_disk(w, path);

	return type != 0 && !S_ISDIR(type);
}

static void describe_leftovers(const struct workdir *w, const char *place,
			       const Pb__ProjectListing *removals, Pb__ProjectSourceReply *ret)
{
	for (size_t i = 0; i < removals->n_entries; i++) {
		const char *path = removals->entries[i]->path;

		if (is_file_on_disk(w, path) && ret->n_leftover_files++ < NAMED_LEFTOVERS_MAX)
			msg_add_str(&ret->leftovers, &ret->n_leftovers,
				    entry_path_below(path, place));
	}
	ret->is_written = ret->n_leftover_files > 0 && workdir_is_written(w, place, NULL);
}

static void describe_dropped(const struct workdir *w, const char *place,
			     const Pb__ProjectListing *removals, const Pb__ProjectListing *earlier,
			     Pb__ProjectSourceReply *ret)
{
	for (size_t i = 0; earlier != NULL && i < removals->n_entries; i++) {
		const char *path = removals->entries[i]->path;
		const char *name = entry_path_below(path, place);

		if (listing_find(earlier, name) != NULL && is_file_on_disk(w, path) &&
		    ret->n_dropped_files++ < NAMED_LEFTOVERS_MAX)
			msg_add_str(&ret->dropped, &ret->n_dropped, name);
	}
}

static int prune(struct workdir *w, const char *place, Pb__ProjectListing *removals,
		 Pb__ProjectSourceReply *ret, struct sw_error *err)
{
	int rc = merge_remove(w, place, removals, err);

	for (size_t i = 0; i < removals->n_entries; i++)
		ret->n_changed_leftovers += is_file_on_disk(w, removals->entries[i]->path);
	return rc;
}

/*
 * Data may have no files at the moment, like a spool. Then only its time shows that entries have come
 * or gone. A directory that still has the mode which the node gave it has none to lose.
 */
static bool has_been_used(int fd, const struct stat *st)
{
	struct statx times;

	if (st->st_mode == (S_IFDIR | 0755))
		return false;
	if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &times) != 0 ||
	    (times.stx_mask & STATX_BTIME) == 0)
		return st->st_nlink > 2; /* it has subdirectories */
	return st->st_mtim.tv_sec != times.stx_btime.tv_sec ||
	       st->st_mtim.tv_nsec != times.stx_btime.tv_nsec;
}

static int own(const struct workdir *w, const char *place, const Pb__ProjectEntry *folder,
	       Pb__ProjectSourceReply *ret, struct sw_error *err)
{
	sw_autoclose int fd = workdir_open_path(w, place, O_RDONLY | O_DIRECTORY);
	struct stat st;

	if (folder == NULL || ret->has_files || fd < 0 || fstat(fd, &st) != 0)
		return 0;
	if (has_been_used(fd, &st))
		return 0;
	ret->has_new_owner = st.st_uid != folder->uid || st.st_gid != folder->gid ||
			     (st.st_mode & ALLPERMS) != (folder->mode & ALLPERMS);
	if (ret->has_new_owner && (fchown(fd, folder->uid, folder->gid) != 0 ||
				   fchmod(fd, folder->mode & ALLPERMS) != 0 || fsync(fd) != 0))
		return sw_fail_sys(err, errno, "can't change the owner of %s/%s", w->path, place);
	return 0;
}

int actions_run(struct workdir *w, struct blobs *blobs, const Pb__ProjectSourceRequest *r,
		ProtobufCBinaryData *paths, Pb__ProjectSourceReply *ret, struct sw_error *err)
{
	const char *place = project_mount_place(&(Pb__Mount){.source = r->source});
	sw_autofree char *path = entry_path_join(w->path, place);
	sw_automsg Pb__ProjectListing *removals = NULL;
	bool only_looks = r->action == PB__PROJECT_SOURCE_ACTION__SOURCE_LOOK && r->reset_id == 0;

	if (paths->len > 0)
		qsort(paths->data, paths->len / ENTRY_PATH_HASH_SIZE, ENTRY_PATH_HASH_SIZE,
		      compare_hashes);
	ret->has_files = path_has_files(path);
	if (r->comparison != NULL && !sw_path_is_absent(path))
		ret->conflict = compare_find_conflict(w, blobs, place, r->comparison);
	if (only_looks && is_seeded_without_leftovers(w, place, paths)) {
		ret->is_seeded = true;
		return 0;
	}
	int rc = workdir_load(w, err);

	if (rc != 0)
		return rc;
	recall_place(w, place, &(Pb__ProjectListing)PB__PROJECT_LISTING__INIT, "");
	ret->is_seeded = listing_find(w->placed, place) != NULL;
	removals = list_leftovers(w, place, paths);
	describe_leftovers(w, place, removals, ret);
	if (r->comparison != NULL && ret->is_written) {
		sw_automsg Pb__ProjectListing *earlier = compare_list_earlier(blobs, r->comparison);

		describe_dropped(w, place, removals, earlier, ret);
	}
	if (ret->has_files && r->reset_id != 0) {
		sw_autofree char *kept = reset_choose_kept_place(w, place, r->reset_id);

		ret->kept = sw_asprintf("%s%s", r->source, kept + strlen(place));
	}
	switch (r->action) {
	case PB__PROJECT_SOURCE_ACTION__SOURCE_LOOK:
		return 0;
	case PB__PROJECT_SOURCE_ACTION__SOURCE_PRUNE:
		return prune(w, place, removals, ret, err);
	case PB__PROJECT_SOURCE_ACTION__SOURCE_RESET:
		return reset_announce(w, place, r->reset_id, err);
	case PB__PROJECT_SOURCE_ACTION__SOURCE_OWN:
		return own(w, place, r->folder, ret, err);
	default:
		return sw_fail(err, SW_EUNSUPP, "its release is too old for this: upgrade it");
	}
}
