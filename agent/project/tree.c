#include "agent/project/tree.h"

#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "proto/msg.h"
#include "runtime/project/scan.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

enum { BLOCK_BYTES = 4096 };
/* Above this many files, one sync of the whole file system is faster than one for each. */
enum { SINGLE_SYNCS_MAX = 64 };

static int read_piece(const struct tree *t, const uint8_t *id, ProtobufCBinaryData *ret,
		      struct sw_error *err)
{
	int rc = blobs_get(t->blobs, id, ret, err);

	return rc == 0 && !blob_open(t->key, ret)
		       ? sw_fail(err, SW_ECORRUPT, "its content can't be decrypted")
		       : rc;
}

static bool locate_pieces(struct tree *t)
{
	size_t n = 0;

	t->first_piece = sw_new_n(size_t, t->listing->n_entries);
	for (size_t i = 0; i < t->listing->n_entries; i++) {
		t->first_piece[i] = n;
		n += blob_count_pieces(t->listing->entries[i]->size);
	}
	return n * BLOB_ID_SIZE == t->index->content.len;
}

int tree_open(struct tree *t, struct blobs *blobs, const char *id, const uint8_t *key,
	      struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf packed = SW_BUF_INIT(LISTING_BYTES_MAX);
	int rc;

	*t = (struct tree){.blobs = blobs, .key = key};
	rc = blobs_get_index(blobs, id, &t->index, err);
	for (size_t i = 0; rc == 0 && !packed.overflow && i < t->index->listing.len;
	     i += BLOB_ID_SIZE) {
		ProtobufCBinaryData piece = {0};

		rc = read_piece(t, t->index->listing.data + i, &piece, err);
		if (rc == 0)
			sw_buf_add(&packed, piece.data, piece.len);
		free(piece.data);
	}
	if (rc != 0)
		return rc;
	t->listing = msg_unpack(&pb__project_listing__descriptor, packed.data, packed.len);
	if (packed.overflow || t->listing == NULL || !listing_is_valid(t->listing) ||
	    !locate_pieces(t))
		return sw_fail(err, SW_ECORRUPT, "its list of files is not valid");
	return 0;
}

void tree_fini(struct tree *t)
{
	msg_free((ProtobufCMessage *)t->index);
	msg_free((ProtobufCMessage *)t->listing);
	free(t->first_piece);
}

static int write_file(const struct tree *t, size_t i, const char *path, struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	int rc = fd < 0 ? sw_fail_sys(err, errno, "can't create %s", path) : 0;

	for (size_t k = 0; rc == 0 && k < blob_count_pieces(t->listing->entries[i]->size); k++) {
		ProtobufCBinaryData piece = {0};

		rc = read_piece(t, t->index->content.data + (t->first_piece[i] + k) * BLOB_ID_SIZE,
				&piece, err);
		if (rc == 0 && (rc = sw_write_all(fd, piece.data, piece.len)) != 0)
			rc = sw_fail_sys(err, -rc, "can't write %s", path);
		free(piece.data);
	}
	return rc;
}

int tree_write_entry(const struct tree *t, size_t i, const char *path, struct sw_error *err)
{
	const Pb__ProjectEntry *e = t->listing->entries[i];
	int rc = S_ISREG(e->mode) ? write_file(t, i, path, err) : 0;

	if (rc != 0)
		return rc;
	if ((S_ISDIR(e->mode) && mkdir(path, 0700) != 0) ||
	    (S_ISLNK(e->mode) && symlink(e->link, path) != 0) ||
	    lchown(path, e->uid, e->gid) != 0 ||
	    (!S_ISLNK(e->mode) && chmod(path, e->mode & ALLPERMS) != 0))
		return sw_fail_sys(err, errno, "can't create %s", path);
	return 0;
}

uint64_t entry_disk_size(const Pb__ProjectEntry *e)
{
	return (e->size / BLOCK_BYTES + 1) * BLOCK_BYTES;
}

int tree_unpack(const struct tree *t, const char *path, const char *scratch, struct sw_error *err)
{
	sw_autofree char *root = entry_path_join(scratch, "root");
	uint64_t n_bytes = 0;
	int rc;

	for (size_t i = 0; i < t->listing->n_entries; i++)
		n_bytes += entry_disk_size(t->listing->entries[i]);
	rc = scratch_reset(scratch, err) ?: sw_check_disk_room(scratch, n_bytes, err);
	for (size_t i = 0; rc == 0 && i < t->listing->n_entries; i++) {
		sw_autofree char *entry_path = entry_path_join(root, t->listing->entries[i]->path);

		rc = tree_write_entry(t, i, entry_path, err);
	}
	if (rc == 0)
		rc = scratch_sync(scratch, err) ?: sw_rename(root, path, err);
	(void)!sw_remove_tree(scratch, NULL);
	return rc;
}

int scratch_reset(const char *scratch, struct sw_error *err)
{
	return sw_remove_tree(scratch, err) ?: sw_mkdir_p(scratch, 0700, err);
}

static int sync_path(const char *path, int (*sync_fd)(int), struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

	return fd < 0 || sync_fd(fd) != 0 ? sw_fail_sys(err, errno, "can't write %s", path) : 0;
}

int scratch_sync(const char *scratch, struct sw_error *err)
{
	sw_auto(scan) struct scan s = {0};
	int rc = 0;

	if (scan_run(&s, AT_FDCWD, scratch, NULL) != 0 || s.listing->n_entries > SINGLE_SYNCS_MAX)
		return sync_path(scratch, syncfs, err);
	for (size_t i = 0; rc == 0 && i < s.listing->n_entries; i++) {
		sw_autofree char *path = entry_path_join(scratch, s.listing->entries[i]->path);

		if (!S_ISLNK(s.listing->entries[i]->mode))
			rc = sync_path(path, fsync, err);
	}
	return rc;
}
