// links: image
/*
 * Identical files give the same layer digest, and a stored layer reproduces its original archive.
 */
#include "base/buf.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/archive.h"
#include "runtime/image/pack.h"
#include "runtime/image/split.h"
#include "runtime/image/store.h"
#include "runtime/image/unpack.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include <cmocka.h>

static char top[64];

static int setup(void **state)
{
	(void)state;
	if (geteuid() != 0) {
		printf("skipped: layers need root\n");
		exit(77);
	}
	snprintf(top, sizeof top, "/tmp/test_layer.XXXXXX");
	return mkdtemp(top) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(top, &err);
}

static void write_file(const char *dir, const char *name, const char *text, mode_t mode)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct sw_error err;

	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), mode, &err), 0);
}

static char *make_folder(const char *name)
{
	char *dir = sw_asprintf("%s/%s", top, name);
	sw_autofree char *sub = sw_asprintf("%s/sub", dir), *whiteout = sw_asprintf("%s/gone", dir);
	sw_autofree char *file = sw_asprintf("%s/b", dir), *hard = sw_asprintf("%s/sub/hard", dir);
	sw_autofree char *sym = sw_asprintf("%s/link", dir), *fifo = sw_asprintf("%s/fifo", dir);
	char long_name[300];

	memset(long_name, 'n', 200);
	strcpy(long_name + 200, "\xc3\xbc.txt");
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(mkdir(sub, 0711), 0);
	write_file(dir, "b", "content\n", 0640);
	write_file(dir, "a", "", 0755);
	write_file(dir, long_name, "long name", 0600);
	assert_int_equal(link(file, hard), 0);
	assert_int_equal(symlink("../etc/passwd", sym), 0);
	assert_int_equal(mkfifo(fifo, 0600), 0);
	assert_int_equal(mknod(whiteout, S_IFCHR, 0), 0);
	assert_int_equal(setxattr(sub, "trusted.overlay.opaque", "y", 1, 0), 0);
	assert_int_equal(setxattr(sub, "trusted.overlay.impure", "y", 1, 0), 0);
	assert_int_equal(lchown(file, 1000, 3000000), 0);
	(void)!setxattr(file, "user.note", "v\0w", 3, 0);
	return dir;
}

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

static void identical_files_give_identical_archives(void **state)
{
	sw_autofree char *one = make_folder("one"), *two = make_folder("two");
	struct sw_buf a = SW_BUF_INIT(1 << 20), b = SW_BUF_INIT(1 << 20);
	struct img_pack_result r1, r2;
	struct sw_error err;
	struct stat st;

	(void)state;
	assert_int_equal(img_pack(one, 1000, NULL, buf_sink, &a, &r1, &err), 0);
	assert_int_equal(img_pack(two, 1000, NULL, buf_sink, &b, &r2, &err), 0);
	assert_string_equal(r1.diff_id, r2.diff_id);
	assert_int_equal(a.len, b.len);
	assert_memory_equal(a.data, b.data, a.len);
	assert_int_equal(r1.entries, 9);
	assert_int_equal(stat(one, &st), 0);
	assert_int_equal(st.st_mtime, 1000);
	/*
	 * overlayfs's own attributes are removed from the disk, too, except for the one that marks
	 * opaque folders.
	 */
	sw_autofree char *sub = sw_asprintf("%s/sub", one);
	char value[8];
	assert_int_equal(getxattr(sub, "trusted.overlay.impure", value, sizeof value), -1);
	assert_int_equal(getxattr(sub, "trusted.overlay.opaque", value, sizeof value), 1);
	sw_buf_fini(&a);
	sw_buf_fini(&b);
}

static void the_archive_has_links_whiteouts_and_clamped_times(void **state)
{
	sw_autofree char *dir = make_folder("listed"), *listing = NULL;
	sw_autofree char *prepare =
		sw_asprintf("cd %s && rm n* && ln b sub/more && mknod sub/gone c 0 0 && "
			    "touch -d @-5 a && touch -d @120 b",
			    dir);
	sw_autofree char *list = sw_asprintf("cd %s && tar tvf ../listed.tar --utc | "
					     "sed -E 's/^(.).* 1970-01-01/\\1/' >../listing && "
					     "stat -c '%%n %%X %%Y' a b link sub >>../listing",
					     dir);
	sw_autofree char *tar = sw_asprintf("%s.tar", dir), *path = sw_asprintf("%s/listing", top);
	sw_auto(sw_buf) struct sw_buf archive = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed;

	(void)state;
	assert_int_equal(system(prepare), 0);
	assert_int_equal(img_pack(dir, 600, NULL, buf_sink, &archive, &packed, NULL), 0);
	assert_int_equal(sw_write_file_nosync(tar, archive.data, archive.len, 0600, NULL), 0);
	assert_int_equal(system(list), 0);
	assert_int_equal(sw_read_file(path, 4096, &listing, NULL, NULL), 0);
	assert_string_equal(listing, "- 00:00 a\n"
				     "- 00:02 b\n"
				     "p 00:10 fifo\n"
				     "- 00:00 .wh.gone\n"
				     "l 00:10 link -> ../etc/passwd\n"
				     "d 00:10 sub/\n"
				     "- 00:00 sub/.wh..wh..opq\n"
				     "- 00:00 sub/.wh.gone\n"
				     "h 00:02 sub/hard link to b\n"
				     "h 00:02 sub/more link to b\n"
				     "a 0 0\nb 120 120\nlink 600 600\nsub 600 600\n");
}

static void only_portable_attributes_are_packed_in_order_and_once(void **state)
{
	/* version 2, then entries for the owner, the group and others */
	static const char acl[] = "\2\0\0\0\1\0\7\0\0\0\0\0\4\0\5\0\0\0\0\0\40\0\5\0\0\0\0\0";
	static const char *const names[] = {"user.second", "user.overlay.origin", "trusted.private",
					    "user.first"};
	sw_autofree char *dir = sw_asprintf("%s/attributes", top), *file = sw_asprintf("%s/a", dir),
			 *hard = sw_asprintf("%s/b", dir), *sub = sw_asprintf("%s/sub", dir);
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed;
	const char *first, *second;

	(void)state;
	assert_int_equal(sw_mkdir_p(sub, 0755, NULL), 0);
	write_file(dir, "a", "", 0600);
	assert_int_equal(link(file, hard), 0);
	for (size_t i = 0; i < SW_COUNT(names); i++)
		if (setxattr(file, names[i], "v", 1, 0) != 0)
			skip();
	/* The file system may not support ACLs. */
	(void)!setxattr(sub, "system.posix_acl_default", acl, sizeof acl - 1, 0);
	assert_int_equal(setxattr(dir, "trusted.overlay.impure", "y", 1, 0), 0);
	assert_int_equal(setxattr(sub, "trusted.overlay.opaque", "x", 1, 0), 0);
	assert_int_equal(img_pack(dir, 0, NULL, buf_sink, &b, &packed, NULL), 0);
	assert_int_equal(packed.entries, 3); /* only "y" makes a folder opaque */
	assert_int_equal(getxattr(dir, "trusted.overlay.impure", NULL, 0), -1);
	for (size_t i = 0; i < b.len; i++)
		b.data[i] = b.data[i] ?: ' ';
	assert_non_null(first = strstr(b.data, "user.first"));
	assert_non_null(second = strstr(first, "user.second"));
	assert_null(strstr(second, "user.first"));
	assert_null(strstr(b.data, "overlay"));
	assert_null(strstr(b.data, "trusted"));
	assert_null(strstr(b.data, "posix_acl"));
}

static void a_missing_folder_or_an_overlong_path_is_not_packed(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/deep", top), *name = sw_asprintf("%0255d", 0);
	struct img_pack_result packed;
	struct sw_error err;
	int fd;

	(void)state;
	assert_int_equal(img_pack(dir, 0, NULL, NULL, NULL, &packed, &err), SW_ENOTFOUND);
	assert_non_null(strstr(err.msg, dir));
	assert_int_equal(mkdir(dir, 0755), 0);
	fd = open(dir, O_RDONLY | O_CLOEXEC);
	for (int depth = 1; depth <= 17; depth++) {
		sw_autoclose int parent = fd;

		assert_int_equal(mkdirat(parent, name, 0755), 0);
		fd = openat(parent, name, O_RDONLY | O_CLOEXEC);
		if (depth >= 16)
			assert_int_equal(img_pack(dir, 0, NULL, NULL, NULL, &packed, &err),
					 depth == 16 ? 0 : SW_ETOOBIG);
	}
	close(fd);
	assert_string_equal(err.msg, "a path is longer than 4096 bytes");
}

static void the_depth_limit_does_not_count_sibling_folders(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/wide", top);
	struct img_pack_result packed;

	(void)state;
	for (int i = 0; i < 1001; i++) {
		sw_autofree char *sub = sw_asprintf("%s/%d", dir, i);

		assert_int_equal(sw_mkdir_p(sub, 0755, NULL), 0);
	}
	assert_int_equal(img_pack(dir, 0, NULL, NULL, NULL, &packed, NULL), 0);
	assert_int_equal(packed.entries, 1001);
}

/*
 * Packs a folder, unpacks it elsewhere, assembles the archive, and packs it again: the bytes are
 * the same each time.
 */
static void a_layer_survives_a_round_trip(void **state)
{
	sw_autofree char *dir = make_folder("round"), *split = sw_asprintf("%s/split", top);
	sw_autofree char *to = sw_asprintf("%s/to", top),
			 *to_split = sw_asprintf("%s/to.split", top);
	struct sw_buf original = SW_BUF_INIT(1 << 20), joined = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed, again;
	struct img_unpack_result unpacked;
	struct img_unpack *unpack;
	struct sw_error err;
	/* cap_net_raw, as on ping: struct vfs_cap_data, revision 2 */
	static const uint8_t caps[20] = {0, 0, 0, 2, 0, 0x20};
	sw_autofree char *ping = sw_asprintf("%s/b", dir), *unpacked_path = sw_asprintf("%s/b", to);
	uint8_t got[sizeof caps];

	(void)state;
	assert_int_equal(setxattr(ping, "security.capability", caps, sizeof caps, 0), 0);
	assert_int_equal(img_pack(dir, 1000, split, buf_sink, &original, &packed, &err), 0);
	assert_int_equal(img_split_join(split, dir, buf_sink, &joined, &err), 0);
	assert_int_equal(original.len, joined.len);
	assert_memory_equal(original.data, joined.data, original.len);
	assert_int_equal(mkdir(to, 0755), 0);
	assert_int_equal(img_unpack_start(to, TAR_LAYER, NULL, &unpack, &err), 0);
	assert_int_equal(img_unpack_add(unpack, original.data, original.len, &err), 0);
	assert_int_equal(img_unpack_end(unpack, &unpacked, &err), 0);
	assert_string_equal(unpacked.diff_id, packed.diff_id);
	assert_int_equal(getxattr(unpacked_path, "security.capability", got, sizeof got),
			 sizeof caps);
	assert_memory_equal(got, caps, sizeof caps);
	sw_buf_reset(&joined);
	assert_int_equal(img_split_join(to_split, to, buf_sink, &joined, &err), 0);
	assert_int_equal(original.len, joined.len);
	assert_memory_equal(original.data, joined.data, original.len);
	assert_int_equal(img_pack(to, 1000, NULL, NULL, NULL, &again, &err), 0);
	assert_string_equal(again.diff_id, packed.diff_id);
	sw_buf_fini(&original);
	sw_buf_fini(&joined);
}

/* An archive written by the installed tar is reproduced exactly, whatever its format. */
static void archives_from_other_tools_are_read(void **state)
{
	static const char *const formats[] = {"gnu", "pax", "ustar"};
	sw_autofree char *dir = sw_asprintf("%s/tree", top);
	struct sw_error err;

	(void)state;
	assert_int_equal(mkdir(dir, 0755), 0);
	write_file(dir, "x", "hello", 0644);
	write_file(dir, "y", "", 0600);
	for (size_t i = 0; i < SW_COUNT(formats); i++) {
		sw_autofree char *tar = sw_asprintf("%s/%s.tar", top, formats[i]);
		sw_autofree char *to = sw_asprintf("%s/%s", top, formats[i]);
		sw_autofree char *split = sw_asprintf("%s.split", to), *data = NULL;
		sw_autofree char *cmd =
			sw_asprintf("tar -C %s --format=%s -cf %s .", dir, formats[i], tar);
		struct sw_buf b = SW_BUF_INIT(1 << 20);
		struct img_unpack_result unpacked;
		size_t n;
		int fd;

		if (system(cmd) != 0)
			skip();
		assert_int_equal(sw_read_file(tar, 1 << 20, &data, &n, &err), 0);
		assert_int_equal(mkdir(to, 0755), 0);
		fd = open(tar, O_RDONLY);
		assert_int_equal(img_unpack_fd(fd, to, TAR_LAYER, NULL, &unpacked, &err), 0);
		close(fd);
		assert_int_equal(img_split_join(split, to, buf_sink, &b, &err), 0);
		assert_int_equal(b.len, n);
		assert_memory_equal(b.data, data, n);
		sw_buf_fini(&b);
	}
}

static void a_duplicate_name_in_an_archive_is_reported(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/twice", top);
	sw_autofree char *dir = make_folder("twice_of");
	struct sw_buf tar = SW_BUF_INIT(1 << 20), out = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed;
	struct img_split *splitter;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_pack(dir, 0, NULL, buf_sink, &tar, &packed, &err), 0);
	assert_int_equal(img_split_new(path, &splitter, &err), 0);
	img_split_add(splitter, tar.data, tar.len - 1024);
	img_split_add(splitter, tar.data, tar.len);
	assert_int_equal(img_split_end(splitter, &err), 0);
	assert_int_equal(img_split_join(path, dir, buf_sink, &out, &err), SW_EUNSUPP);
	sw_buf_fini(&tar);
	sw_buf_fini(&out);
}

static int count_bytes(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)p;
	(void)err;
	*(size_t *)ctx += n;
	return 0;
}

/*
 * A build step's layer exists as long as the step does, and a changed file on the disk is detected.
 */
static void the_store_keeps_layers_that_steps_need(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/store", top);
	sw_autofree char *tmp = NULL, *split = NULL, *found = NULL, *dir = NULL;
	sw_autofree char *again = NULL, *again_split = NULL;
	struct img_pack_result packed;
	struct img_store *store;
	struct sw_error err;
	size_t n = 0;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	assert_int_equal(img_store_create_tmp(store, &tmp, &err), 0);
	write_file(tmp, "file", "12345", 0644);
	split = sw_asprintf("%s.split", tmp);
	assert_int_equal(img_pack(tmp, 0, split, NULL, NULL, &packed, &err), 0);
	img_store_hold_layer(store, packed.diff_id);
	assert_int_equal(img_store_add_layer(store, packed.diff_id, tmp, packed.size, &err), 0);
	assert_int_equal(img_store_step_find(store, "k", &found, &err), SW_ENOTFOUND);
	assert_int_equal(img_store_step_add(store, "k", packed.diff_id, &err), 0);
	img_store_release_layer(store, packed.diff_id);
	img_store_close(store);

	assert_int_equal(img_store_open(path, &store, &err), 0);
	assert_int_equal(img_store_step_find(store, "k", &found, &err), 0);
	assert_string_equal(found, packed.diff_id);
	n = 0;
	assert_int_equal(img_store_export_layer(store, packed.diff_id, count_bytes, &n, &err), 0);
	assert_int_equal(n, packed.size);
	assert_int_equal(img_store_layer_info(store, packed.diff_id, &dir, NULL, &err), 0);
	write_file(dir, "file", "54321", 0644);
	assert_int_equal(img_store_export_layer(store, packed.diff_id, count_bytes, &n, &err),
			 SW_ECORRUPT);
	/* The layer counts as missing, and the next download repairs it. */
	assert_false(img_store_has_layer(store, packed.diff_id));
	assert_int_equal(img_store_create_tmp(store, &again, &err), 0);
	write_file(again, "file", "12345", 0644);
	again_split = sw_asprintf("%s.split", again);
	assert_int_equal(img_pack(again, 0, again_split, NULL, NULL, &packed, &err), 0);
	assert_int_equal(img_store_add_layer(store, packed.diff_id, again, packed.size, &err), 0);
	assert_int_equal(img_store_export_layer(store, packed.diff_id, count_bytes, &n, &err), 0);
	img_store_release_layer(store, packed.diff_id);
	assert_int_equal(img_store_step_prune(store, INT64_MAX, 1 << 20, &n, &err), 0);
	assert_int_equal(n, 1);
	assert_false(img_store_has_layer(store, packed.diff_id));
	assert_false(sw_path_exists(dir));
	img_store_close(store);
}

/* Adds a layer with one file. */
static void add_layer(struct img_store *store, const char *text, struct img_pack_result *packed)
{
	sw_autofree char *tmp = NULL, *split = NULL;
	struct sw_error err;

	assert_int_equal(img_store_create_tmp(store, &tmp, &err), 0);
	write_file(tmp, "file", text, 0644);
	split = sw_asprintf("%s.split", tmp);
	assert_int_equal(img_pack(tmp, 0, split, NULL, NULL, packed, &err), 0);
	assert_int_equal(img_store_add_layer(store, packed->diff_id, tmp, packed->size, &err), 0);
}

static void add_image(struct img_store *store, const char *name, const char *diff_id)
{
	sw_autofree char *config =
		sw_asprintf("{\"architecture\":\"amd64\",\"os\":\"linux\",\"rootfs\":{\"type\":"
			    "\"layers\",\"diff_ids\":[\"%s\"]}}",
			    diff_id);
	char *names[] = {(char *)name, NULL};
	struct sw_error err;

	assert_int_equal(
		img_store_add_image(store, config, strlen(config), NULL, 0, names, NULL, &err), 0);
}

static void a_removal_does_not_disturb_unfinished_work(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/unfinished", top);
	struct img_pack_result partial, whole, built, nameless;
	struct img_store *store;
	struct sw_error err;
	uint64_t bytes;
	size_t n;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "of a pull that was cut off", &partial);
	add_layer(store, "of an image", &whole);
	add_layer(store, "of a build", &built);
	add_layer(store, "of an image without a name", &nameless);
	add_image(store, "docker.io/library/whole:1", whole.diff_id);
	add_image(store, "docker.io/library/moved:1", nameless.diff_id);
	/* The name moves to another image. */
	add_image(store, "docker.io/library/moved:1", built.diff_id);
	assert_int_equal(img_store_step_add(store, "k", built.diff_id, &err), 0);

	assert_int_equal(img_store_remove(store, "whole:1", &err), 0);
	assert_false(img_store_has_layer(store, whole.diff_id));
	assert_true(img_store_has_layer(store, partial.diff_id));
	assert_int_equal(img_store_prune(store, false, &n, &bytes, &err), 0);
	assert_int_equal(n, 1);
	assert_false(img_store_has_layer(store, nameless.diff_id));
	assert_true(img_store_has_layer(store, partial.diff_id));
	assert_int_equal(img_store_remove(store, "moved:1", &err), 0);
	assert_true(img_store_has_layer(store, built.diff_id)); /* a build step uses it */
	assert_int_equal(img_store_step_prune(store, INT64_MAX, 0, &n, &err), 0);
	assert_false(img_store_has_layer(store, built.diff_id));
	assert_true(img_store_has_layer(store, partial.diff_id));
	/* A full prune also removes the layers of unfinished work. */
	assert_int_equal(img_store_prune(store, true, &n, &bytes, &err), 0);
	assert_false(img_store_has_layer(store, partial.diff_id));
	img_store_close(store);
}

static void an_image_is_kept_while_it_has_a_name(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/names", top);
	struct img_pack_result layer;
	struct img_image *image;
	struct img_store *store;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "of an image with two names", &layer);
	add_image(store, "docker.io/library/a:1", layer.diff_id);
	add_image(store, "docker.io/library/b:1", layer.diff_id);
	assert_int_equal(img_store_remove(store, "a:1", &err), 0);
	assert_int_equal(img_store_get(store, "a:1", &image, &err), SW_ENOTFOUND);
	assert_int_equal(img_store_get(store, "b:1", &image, &err), 0);
	img_image_free(image);
	assert_int_equal(img_store_remove(store, "b:1", &err), 0);
	assert_false(img_store_has_layer(store, layer.diff_id));
	img_store_close(store);
}

/* An image may be in use by an unfinished pull or build, or by a container. */
static void images_in_use_are_not_removed(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/used", top);
	struct img_pack_result held, running;
	struct img_image *image;
	struct img_store *store;
	struct sw_error err;
	uint64_t bytes;
	size_t n;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "of a pull in progress", &held);
	add_layer(store, "of an image that runs", &running);
	add_image(store, "docker.io/library/run:1", running.diff_id);
	img_store_hold_layer(store, held.diff_id);
	assert_int_equal(img_store_get_pinned(store, "run:1", &image, &err), 0);

	assert_int_equal(img_store_prune(store, true, &n, &bytes, &err), 0);
	assert_true(img_store_has_layer(store, held.diff_id));
	assert_true(img_store_has_layer(store, running.diff_id));
	assert_int_equal(img_store_remove(store, "run:1", &err), SW_EPRECOND);
	assert_non_null(strstr(err.msg, "is used by a container"));
	assert_true(img_store_has_layer(store, running.diff_id));

	img_store_release_layer(store, held.diff_id);
	img_store_unpin(store, image->id);
	img_image_free(image);
	assert_int_equal(img_store_prune(store, true, &n, &bytes, &err), 0);
	assert_false(img_store_has_layer(store, held.diff_id));
	assert_false(img_store_has_layer(store, running.diff_id));
	img_store_close(store);
}

static struct {
	struct img_store *store; /* the store to which an image is being added */
	unsigned calls;
	bool image_was_recorded;
} synced;

/* Overrides libc's syncfs to record the store's calls. */
int syncfs(int fd)
{
	struct img_image *image = NULL;
	struct sw_error err;

	(void)fd;
	synced.calls++;
	if (synced.store != NULL && img_store_get(synced.store, "new:1", &image, &err) == 0) {
		synced.image_was_recorded = true;
		img_image_free(image);
	}
	return 0;
}

/* Otherwise a power failure would leave an image with empty files. */
static void layers_are_synced_before_their_image_is_recorded(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/synced", top);
	struct img_pack_result packed;
	struct img_store *store;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "x", &packed);
	synced.store = store;
	synced.calls = 0;
	add_image(store, "docker.io/library/new:1", packed.diff_id);
	synced.store = NULL;
	assert_int_equal(synced.calls, 1);
	assert_false(synced.image_was_recorded);
	img_store_close(store);
}

/* Returns the CPU time in milliseconds that it takes to pack n files with two names each. */
static long pack_links(int n)
{
	sw_autofree char *dir = sw_asprintf("%s/links%d", top, n);
	struct img_pack_result packed;
	struct rusage before, after;
	struct sw_error err;

	assert_int_equal(mkdir(dir, 0755), 0);
	for (int i = 0; i < n; i++) {
		sw_autofree char *a = sw_asprintf("%s/a%d", dir, i);
		sw_autofree char *b = sw_asprintf("%s/b%d", dir, i);

		close(open(a, O_WRONLY | O_CREAT, 0644));
		assert_int_equal(link(a, b), 0);
	}
	getrusage(RUSAGE_SELF, &before);
	assert_int_equal(img_pack(dir, 0, NULL, NULL, NULL, &packed, &err), 0);
	getrusage(RUSAGE_SELF, &after);
	assert_int_equal(packed.entries, 2 * n);
	return (after.ru_utime.tv_sec - before.ru_utime.tv_sec) * 1000 +
	       (after.ru_utime.tv_usec - before.ru_utime.tv_usec) / 1000;
}

static void packing_hard_links_takes_linear_time(void **state)
{
	long few = pack_links(10000), many = pack_links(40000);

	(void)state;
	assert_true(many < 8 * few + 100);
}

static void special_files_and_metadata_survive_packing_and_unpacking(void **state)
{
	sw_auto(sw_buf) struct sw_buf tar = SW_BUF_INIT(1 << 20);
	struct img_unpack_result unpacked;
	struct img_pack_result packed;
	struct img_unpack *unpack;
	struct sw_error err;

	(void)state;
	assert_int_equal(chdir(top), 0);
	assert_int_equal(
		system("mkdir special copy && cd special && mknod c c 1 3 && mknod b b 7 2 && "
		       "mkfifo p && mkdir -m 1777 d && seq 60000 >f && chown 5:6 * && chmod 6755 f "
		       "&& touch -d @9 * && stat -c '%n %A %u:%g %t:%T %Y' * >../before"),
		0);
	assert_int_equal(mknod("special/socket", S_IFSOCK, 0), 0); /* Sockets are left out. */
	assert_int_equal(img_pack("special", 1000, NULL, buf_sink, &tar, &packed, &err), 0);
	assert_int_equal(img_unpack_start("copy", TAR_ARCHIVE, NULL, &unpack, &err), 0);
	assert_int_equal(img_unpack_add(unpack, tar.data, tar.len, &err), 0);
	assert_int_equal(img_unpack_end(unpack, &unpacked, &err), 0);
	assert_int_equal(system("cd copy && cmp f ../special/f && stat -c '%n %A %u:%g %t:%T %Y' * "
				"| diff ../before -"),
			 0);
	assert_int_equal(chdir("/"), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(identical_files_give_identical_archives),
		cmocka_unit_test(the_archive_has_links_whiteouts_and_clamped_times),
		cmocka_unit_test(only_portable_attributes_are_packed_in_order_and_once),
		cmocka_unit_test(a_missing_folder_or_an_overlong_path_is_not_packed),
		cmocka_unit_test(the_depth_limit_does_not_count_sibling_folders),
		cmocka_unit_test(a_layer_survives_a_round_trip),
		cmocka_unit_test(archives_from_other_tools_are_read),
		cmocka_unit_test(a_duplicate_name_in_an_archive_is_reported),
		cmocka_unit_test(the_store_keeps_layers_that_steps_need),
		cmocka_unit_test(a_removal_does_not_disturb_unfinished_work),
		cmocka_unit_test(images_in_use_are_not_removed),
		cmocka_unit_test(an_image_is_kept_while_it_has_a_name),
		cmocka_unit_test(layers_are_synced_before_their_image_is_recorded),
		cmocka_unit_test(packing_hard_links_takes_linear_time),
		cmocka_unit_test(special_files_and_metadata_survive_packing_and_unpacking),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
