// links: image
/*
 * Tests how image layers are packed, unpacked and stored. Identical files must give the same
 * digest, and it must be possible to rebuild the original archive from a stored layer. The archive
 * is rebuilt from the layer's files and its "split file", which holds the tar headers and
 * everything else except the files' contents.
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
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include <cmocka.h>

static char temp_dir[64];

static int setup(void **state)
{
	(void)state;
	if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
		printf("skipped: layers need root\n");
		exit(77); /* CTest's code for a skipped test */
	}
	snprintf(temp_dir, sizeof temp_dir, "/tmp/test_layer.XXXXXX");
	return mkdtemp(temp_dir) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(temp_dir, &err);
}

static void write_file(const char *dir, const char *name, const char *text, mode_t mode)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct sw_error err;

	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), mode, &err), 0);
}

/* Creates a directory with links, a FIFO, a whiteout, a long name and extended attributes. */
static char *make_sample_dir(const char *name)
{
	char *dir = sw_asprintf("%s/%s", temp_dir, name);
	sw_autofree char *subdir = sw_asprintf("%s/sub", dir),
			 *whiteout = sw_asprintf("%s/gone", dir);
	sw_autofree char *file = sw_asprintf("%s/b", dir),
			 *hard_link = sw_asprintf("%s/sub/hard", dir);
	sw_autofree char *symbolic_link = sw_asprintf("%s/link", dir),
			 *fifo = sw_asprintf("%s/fifo", dir);
	char long_name[300];

	memset(long_name, 'n', 200);
	strcpy(long_name + 200, "\xc3\xbc.txt");
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(mkdir(subdir, 0711), 0);
	write_file(dir, "b", "content\n", 0640);
	write_file(dir, "a", "", 0755);
	write_file(dir, long_name, "long name", 0600);
	assert_int_equal(link(file, hard_link), 0);
	assert_int_equal(symlink("../etc/passwd", symbolic_link), 0);
	assert_int_equal(mkfifo(fifo, 0600), 0);
	assert_int_equal(mknod(whiteout, S_IFCHR, 0), 0);
	assert_int_equal(setxattr(subdir, "trusted.overlay.opaque", "y", 1, 0), 0);
	assert_int_equal(setxattr(subdir, "trusted.overlay.impure", "y", 1, 0), 0);
	assert_int_equal(lchown(file, 1000, 3000000), 0);
	(void)!setxattr(file, "user.note", "v\0w", 3, 0);
	return dir;
}

static int append_to_buf(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

/* img_pack's second argument is an upper limit on modification times, given as a Unix time. */
static void identical_files_give_identical_archives(void **state)
{
	sw_autofree char *dir1 = make_sample_dir("one"), *dir2 = make_sample_dir("two");
	struct sw_buf tar1 = SW_BUF_INIT(1 << 20), tar2 = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed1, packed2;
	struct sw_error err;
	struct stat st;

	(void)state;
	assert_int_equal(img_pack(dir1, 1000, NULL, append_to_buf, &tar1, &packed1, &err), 0);
	assert_int_equal(img_pack(dir2, 1000, NULL, append_to_buf, &tar2, &packed2, &err), 0);
	assert_string_equal(packed1.diff_id, packed2.diff_id);
	assert_int_equal(tar1.len, tar2.len);
	assert_memory_equal(tar1.data, tar2.data, tar1.len);
	assert_int_equal(packed1.n_entries, 9);
	assert_int_equal(stat(dir1, &st), 0);
	assert_int_equal(st.st_mtime, 1000);
	/*
	 * Packing removes overlayfs's own attributes from the files on disk, except for the one
	 * that marks opaque directories.
	 */
	sw_autofree char *subdir = sw_asprintf("%s/sub", dir1);
	char value[8];
	assert_int_equal(getxattr(subdir, "trusted.overlay.impure", value, sizeof value), -1);
	assert_int_equal(getxattr(subdir, "trusted.overlay.opaque", value, sizeof value), 1);
	sw_buf_fini(&tar1);
	sw_buf_fini(&tar2);
}

static void the_archive_has_links_whiteouts_and_clamped_times(void **state)
{
	sw_autofree char *dir = make_sample_dir("listed"), *listing = NULL;
	sw_autofree char *prepare_cmd =
		sw_asprintf("cd %s && rm n* && ln b sub/more && mknod sub/gone c 0 0 && "
			    "touch -d @-5 a && touch -d @120 b",
			    dir);
	sw_autofree char *list_cmd = sw_asprintf("cd %s && tar tvf ../listed.tar --utc | "
						 "sed -E 's/^(.).* 1970-01-01/\\1/' >../listing && "
						 "stat -c '%%n %%X %%Y' a b link sub >>../listing",
						 dir);
	sw_autofree char *tar_path = sw_asprintf("%s.tar", dir),
			 *listing_path = sw_asprintf("%s/listing", temp_dir);
	sw_auto(sw_buf) struct sw_buf archive = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed;

	(void)state;
	assert_int_equal(system(prepare_cmd), 0);
	assert_int_equal(img_pack(dir, 600, NULL, append_to_buf, &archive, &packed, NULL), 0);
	assert_int_equal(sw_write_file_nosync(tar_path, archive.data, archive.len, 0600, NULL), 0);
	assert_int_equal(system(list_cmd), 0);
	assert_int_equal(sw_read_file(listing_path, 4096, &listing, NULL, NULL), 0);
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

static void packed_xattrs_are_portable_sorted_and_not_repeated(void **state)
{
	/* A POSIX ACL: version 2, then entries for the owner, the group and others. */
	static const char acl[] = "\2\0\0\0\1\0\7\0\0\0\0\0\4\0\5\0\0\0\0\0\40\0\5\0\0\0\0\0";
	static const char *const names[] = {"user.second", "user.overlay.origin", "trusted.private",
					    "user.first"};
	sw_autofree char *dir = sw_asprintf("%s/attributes", temp_dir),
			 *file = sw_asprintf("%s/a", dir), *hard_link = sw_asprintf("%s/b", dir),
			 *subdir = sw_asprintf("%s/sub", dir);
	sw_auto(sw_buf) struct sw_buf tar = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed;
	const char *first, *second;

	(void)state;
	assert_int_equal(sw_mkdir_p(subdir, 0755, NULL), 0);
	write_file(dir, "a", "", 0600);
	assert_int_equal(link(file, hard_link), 0);
	for (size_t i = 0; i < SW_COUNT(names); i++)
		if (setxattr(file, names[i], "v", 1, 0) != 0)
			skip();
	/* The file system may not support ACLs. */
	(void)!setxattr(subdir, "system.posix_acl_default", acl, sizeof acl - 1, 0);
	assert_int_equal(setxattr(dir, "trusted.overlay.impure", "y", 1, 0), 0);
	assert_int_equal(setxattr(subdir, "trusted.overlay.opaque", "x", 1, 0), 0);
	assert_int_equal(img_pack(dir, 0, NULL, append_to_buf, &tar, &packed, NULL), 0);
	assert_int_equal(packed.n_entries, 3); /* only the value "y" makes a directory opaque */
	assert_int_equal(getxattr(dir, "trusted.overlay.impure", NULL, 0), -1);
	for (size_t i = 0; i < tar.len; i++) /* NULs would stop strstr */
		tar.data[i] = tar.data[i] ?: ' ';
	assert_non_null(first = strstr(tar.data, "user.first"));
	assert_non_null(second = strstr(first, "user.second"));
	assert_null(strstr(second, "user.first"));
	assert_null(strstr(tar.data, "overlay"));
	assert_null(strstr(tar.data, "trusted"));
	assert_null(strstr(tar.data, "posix_acl"));
}

static void a_missing_directory_or_an_overlong_path_is_not_packed(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/deep", temp_dir), *name = sw_asprintf("%0255d", 0);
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

static void the_depth_limit_does_not_count_sibling_directories(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/wide", temp_dir);
	struct img_pack_result packed;

	(void)state;
	for (int i = 0; i < 1001; i++) { /* the depth limit is 1000 */
		sw_autofree char *subdir = sw_asprintf("%s/%d", dir, i);

		assert_int_equal(sw_mkdir_p(subdir, 0755, NULL), 0);
	}
	assert_int_equal(img_pack(dir, 0, NULL, NULL, NULL, &packed, NULL), 0);
	assert_int_equal(packed.n_entries, 1001);
}

/*
 * Packs a directory and unpacks the archive to make a copy of the directory. Rebuilding the archive
 * from a split file must give the original bytes. Packing the copy must give the same bytes too.
 */
static void a_layer_survives_a_round_trip(void **state)
{
	sw_autofree char *dir = make_sample_dir("round"),
			 *split_path = sw_asprintf("%s/split", temp_dir);
	sw_autofree char *copy_dir = sw_asprintf("%s/to", temp_dir),
			 *copy_split_path = sw_asprintf("%s/to.split", temp_dir);
	struct sw_buf original = SW_BUF_INIT(1 << 20), rebuilt = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed, repacked;
	struct img_unpack_result unpacked;
	struct img_unpack *unpack;
	struct sw_error err;
	/* A struct vfs_cap_data (revision 2) that grants cap_net_raw, as on /bin/ping. */
	static const uint8_t caps[20] = {0, 0, 0, 2, 0, 0x20};
	sw_autofree char *file_with_caps = sw_asprintf("%s/b", dir),
			 *unpacked_path = sw_asprintf("%s/b", copy_dir);
	uint8_t actual_caps[sizeof caps];

	(void)state;
	assert_int_equal(setxattr(file_with_caps, "security.capability", caps, sizeof caps, 0), 0);
	assert_int_equal(img_pack(dir, 1000, split_path, append_to_buf, &original, &packed, &err),
			 0);
	assert_int_equal(img_split_rebuild(split_path, dir, append_to_buf, &rebuilt, &err), 0);
	assert_int_equal(original.len, rebuilt.len);
	assert_memory_equal(original.data, rebuilt.data, original.len);
	assert_int_equal(mkdir(copy_dir, 0755), 0);
	assert_int_equal(img_unpack_start(copy_dir, TAR_MODE_LAYER, NULL, &unpack, &err), 0);
	assert_int_equal(img_unpack_feed(unpack, original.data, original.len, &err), 0);
	assert_int_equal(img_unpack_end(unpack, &unpacked, &err), 0);
	assert_string_equal(unpacked.diff_id, packed.diff_id);
	assert_int_equal(
		getxattr(unpacked_path, "security.capability", actual_caps, sizeof actual_caps),
		sizeof caps);
	assert_memory_equal(actual_caps, caps, sizeof caps);
	sw_buf_reset(&rebuilt);
	assert_int_equal(
		img_split_rebuild(copy_split_path, copy_dir, append_to_buf, &rebuilt, &err), 0);
	assert_int_equal(original.len, rebuilt.len);
	assert_memory_equal(original.data, rebuilt.data, original.len);
	assert_int_equal(img_pack(copy_dir, 1000, NULL, NULL, NULL, &repacked, &err), 0);
	assert_string_equal(repacked.diff_id, packed.diff_id);
	sw_buf_fini(&original);
	sw_buf_fini(&rebuilt);
}

/* An archive written by the system's tar command is reproduced exactly, whatever its format. */
static void archives_from_other_tools_can_be_unpacked_and_rebuilt(void **state)
{
	static const char *const formats[] = {"gnu", "pax", "ustar"};
	sw_autofree char *dir = sw_asprintf("%s/tree", temp_dir);
	struct sw_error err;

	(void)state;
	assert_int_equal(mkdir(dir, 0755), 0);
	write_file(dir, "x", "hello", 0644);
	write_file(dir, "y", "", 0600);
	for (size_t i = 0; i < SW_COUNT(formats); i++) {
		sw_autofree char *tar_path = sw_asprintf("%s/%s.tar", temp_dir, formats[i]);
		sw_autofree char *unpack_dir = sw_asprintf("%s/%s", temp_dir, formats[i]);
		sw_autofree char *split_path = sw_asprintf("%s.split", unpack_dir), *data = NULL;
		sw_autofree char *cmd =
			sw_asprintf("tar -C %s --format=%s -cf %s .", dir, formats[i], tar_path);
		struct sw_buf rebuilt = SW_BUF_INIT(1 << 20);
		struct img_unpack_result unpacked;
		size_t n;
		int fd;

		if (system(cmd) != 0)
			skip();
		assert_int_equal(sw_read_file(tar_path, 1 << 20, &data, &n, &err), 0);
		assert_int_equal(mkdir(unpack_dir, 0755), 0);
		fd = open(tar_path, O_RDONLY);
		assert_int_equal(
			img_unpack_fd(fd, unpack_dir, TAR_MODE_LAYER, NULL, &unpacked, &err), 0);
		close(fd);
		assert_int_equal(
			img_split_rebuild(split_path, unpack_dir, append_to_buf, &rebuilt, &err),
			0);
		assert_int_equal(rebuilt.len, n);
		assert_memory_equal(rebuilt.data, data, n);
		sw_buf_fini(&rebuilt);
	}
}

static void a_duplicate_name_in_an_archive_is_reported(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/twice", temp_dir);
	sw_autofree char *dir = make_sample_dir("twice_source");
	struct sw_buf tar = SW_BUF_INIT(1 << 20), out = SW_BUF_INIT(1 << 20);
	struct img_pack_result packed;
	struct img_split *splitter;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_pack(dir, 0, NULL, append_to_buf, &tar, &packed, &err), 0);
	assert_int_equal(img_split_new(path, &splitter, &err), 0);
	/* The archive is added twice, the first time without its end marker. */
	img_split_add(splitter, tar.data, tar.len - 1024);
	img_split_add(splitter, tar.data, tar.len);
	assert_int_equal(img_split_end(splitter, &err), 0);
	assert_int_equal(img_split_rebuild(path, dir, append_to_buf, &out, &err), SW_EUNSUPP);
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
 * A layer is kept as long as its build step is cached. The test also checks that the store notices
 * when a file in the layer has been altered on disk.
 */
static void the_store_keeps_the_layers_of_cached_build_steps(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/store", temp_dir);
	sw_autofree char *layer_tmp_dir = NULL, *split_path = NULL, *found_diff_id = NULL,
			 *dir = NULL;
	sw_autofree char *new_tmp_dir = NULL, *new_split_path = NULL;
	struct img_pack_result packed;
	struct img_store *store;
	struct sw_error err;
	size_t n_bytes = 0, n_pruned = 0;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	assert_int_equal(img_store_create_tmp_dir(store, &layer_tmp_dir, &err), 0);
	write_file(layer_tmp_dir, "file", "12345", 0644);
	split_path = sw_asprintf("%s.split", layer_tmp_dir);
	assert_int_equal(img_pack(layer_tmp_dir, 0, split_path, NULL, NULL, &packed, &err), 0);
	img_store_hold_layer(store, packed.diff_id); /* protects the layer from removal */
	assert_int_equal(
		img_store_add_layer(store, packed.diff_id, layer_tmp_dir, packed.size, &err), 0);
	assert_int_equal(img_store_find_cached_step(store, "k", &found_diff_id, &err),
			 SW_ENOTFOUND);
	assert_int_equal(img_store_cache_step(store, "k", packed.diff_id, &err), 0);
	img_store_release_layer(store, packed.diff_id);
	img_store_close(store);

	assert_int_equal(img_store_open(path, &store, &err), 0);
	assert_int_equal(img_store_find_cached_step(store, "k", &found_diff_id, &err), 0);
	assert_string_equal(found_diff_id, packed.diff_id);
	assert_int_equal(img_store_export_layer(store, packed.diff_id, count_bytes, &n_bytes, &err),
			 0);
	assert_int_equal(n_bytes, packed.size);
	assert_int_equal(img_store_get_layer_info(store, packed.diff_id, &dir, NULL, &err), 0);
	write_file(dir, "file", "54321", 0644);
	assert_int_equal(img_store_export_layer(store, packed.diff_id, count_bytes, &n_bytes, &err),
			 SW_ECORRUPT);
	/* The layer counts as missing, and the next download repairs it. */
	assert_false(img_store_has_layer(store, packed.diff_id));
	assert_int_equal(img_store_create_tmp_dir(store, &new_tmp_dir, &err), 0);
	write_file(new_tmp_dir, "file", "12345", 0644);
	new_split_path = sw_asprintf("%s.split", new_tmp_dir);
	assert_int_equal(img_pack(new_tmp_dir, 0, new_split_path, NULL, NULL, &packed, &err), 0);
	assert_int_equal(img_store_add_layer(store, packed.diff_id, new_tmp_dir, packed.size, &err),
			 0);
	assert_int_equal(img_store_export_layer(store, packed.diff_id, count_bytes, &n_bytes, &err),
			 0);
	img_store_release_layer(store, packed.diff_id);
	assert_int_equal(img_store_prune_cached_steps(store, INT64_MAX, 1 << 20, &n_pruned,
						      &(uint64_t){0}, &err),
			 0);
	assert_int_equal(n_pruned, 1);
	assert_false(img_store_has_layer(store, packed.diff_id));
	assert_false(sw_path_exists(dir));
	img_store_close(store);
}

/* Adds a layer with one file. */
static void add_layer(struct img_store *store, const char *text, struct img_pack_result *packed)
{
	sw_autofree char *layer_tmp_dir = NULL, *split_path = NULL;
	struct sw_error err;

	assert_int_equal(img_store_create_tmp_dir(store, &layer_tmp_dir, &err), 0);
	write_file(layer_tmp_dir, "file", text, 0644);
	split_path = sw_asprintf("%s.split", layer_tmp_dir);
	assert_int_equal(img_pack(layer_tmp_dir, 0, split_path, NULL, NULL, packed, &err), 0);
	assert_int_equal(
		img_store_add_layer(store, packed->diff_id, layer_tmp_dir, packed->size, &err), 0);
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

static void removing_an_image_keeps_the_layers_of_unfinished_pulls_and_builds(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/unfinished", temp_dir);
	struct img_pack_result partial_pull_layer, image_layer, build_layer, nameless_image_layer;
	struct img_store *store;
	struct sw_error err;
	uint64_t freed_bytes;
	size_t n_removed;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "from an interrupted pull", &partial_pull_layer);
	add_layer(store, "from an image", &image_layer);
	add_layer(store, "from a build", &build_layer);
	add_layer(store, "from an image without a name", &nameless_image_layer);
	add_image(store, "docker.io/library/whole:1", image_layer.diff_id);
	add_image(store, "docker.io/library/moved:1", nameless_image_layer.diff_id);
	/* The name moves to another image. */
	add_image(store, "docker.io/library/moved:1", build_layer.diff_id);
	assert_int_equal(img_store_cache_step(store, "k", build_layer.diff_id, &err), 0);

	assert_int_equal(img_store_remove(store, "whole:1", &err), 0);
	assert_false(img_store_has_layer(store, image_layer.diff_id));
	assert_true(img_store_has_layer(store, partial_pull_layer.diff_id));
	assert_int_equal(img_store_prune(store, /* all */ false, &n_removed, &freed_bytes, &err),
			 0);
	assert_int_equal(n_removed, 1);
	assert_false(img_store_has_layer(store, nameless_image_layer.diff_id));
	assert_true(img_store_has_layer(store, partial_pull_layer.diff_id));
	assert_int_equal(img_store_remove(store, "moved:1", &err), 0);
	assert_true(img_store_has_layer(store, build_layer.diff_id)); /* a build step uses it */
	assert_int_equal(
		img_store_prune_cached_steps(store, INT64_MAX, 0, &n_removed, &freed_bytes, &err),
		0);
	assert_int_equal(freed_bytes, build_layer.size);
	assert_false(img_store_has_layer(store, build_layer.diff_id));
	assert_true(img_store_has_layer(store, partial_pull_layer.diff_id));
	/* A full prune also removes the layer left by the interrupted pull. */
	assert_int_equal(img_store_prune(store, /* all */ true, &n_removed, &freed_bytes, &err), 0);
	assert_false(img_store_has_layer(store, partial_pull_layer.diff_id));
	img_store_close(store);
}

static void an_image_is_kept_while_it_has_a_name(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/names", temp_dir);
	struct img_pack_result layer;
	struct img_image *image;
	struct img_store *store;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "from an image with two names", &layer);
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

/* A pull in progress holds its layers, and a container pins its image. Both prevent removal. */
static void layers_and_images_in_use_are_not_removed(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/used", temp_dir);
	struct img_pack_result held_layer, container_layer;
	struct img_image *image;
	struct img_store *store;
	struct sw_error err;
	uint64_t freed_bytes;
	size_t n_removed;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "from a pull in progress", &held_layer);
	add_layer(store, "from a container's image", &container_layer);
	add_image(store, "docker.io/library/run:1", container_layer.diff_id);
	img_store_hold_layer(store, held_layer.diff_id);
	assert_int_equal(img_store_get_and_pin(store, "run:1", &image, &err), 0);

	assert_int_equal(img_store_prune(store, /* all */ true, &n_removed, &freed_bytes, &err), 0);
	assert_true(img_store_has_layer(store, held_layer.diff_id));
	assert_true(img_store_has_layer(store, container_layer.diff_id));
	assert_int_equal(img_store_remove(store, "run:1", &err), SW_EPRECOND);
	assert_non_null(strstr(err.msg, "is used by a container"));
	assert_true(img_store_has_layer(store, container_layer.diff_id));

	img_store_release_layer(store, held_layer.diff_id);
	img_store_unpin(store, image->id);
	img_image_free(image);
	assert_int_equal(img_store_prune(store, /* all */ true, &n_removed, &freed_bytes, &err), 0);
	assert_false(img_store_has_layer(store, held_layer.diff_id));
	assert_false(img_store_has_layer(store, container_layer.diff_id));
	img_store_close(store);
}

static struct {
	struct img_store *store; /* the store to which an image is being added */
	unsigned n_calls;
	bool image_recorded_before_sync;
} sync_spy;

/* Overrides libc's syncfs to record when the store calls it. */
int syncfs(int fd)
{
	struct img_image *image = NULL;
	struct sw_error err;

	(void)fd;
	sync_spy.n_calls++;
	if (sync_spy.store != NULL && img_store_get(sync_spy.store, "new:1", &image, &err) == 0) {
		sync_spy.image_recorded_before_sync = true;
		img_image_free(image);
	}
	return 0;
}

/*
 * If an image were recorded before its layers were synced, a power failure could leave the image
 * with empty files.
 */
static void layers_are_synced_before_their_image_is_recorded(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/synced", temp_dir);
	struct img_pack_result packed;
	struct img_store *store;
	struct sw_error err;

	(void)state;
	assert_int_equal(img_store_open(path, &store, &err), 0);
	add_layer(store, "x", &packed);
	sync_spy.store = store;
	sync_spy.n_calls = 0;
	add_image(store, "docker.io/library/new:1", packed.diff_id);
	sync_spy.store = NULL;
	assert_int_equal(sync_spy.n_calls, 1);
	assert_false(sync_spy.image_recorded_before_sync);
	img_store_close(store);
}

/* Packs n files with two names each, and returns the CPU time used, in milliseconds. */
static long cpu_ms_to_pack_hard_links(int n)
{
	sw_autofree char *dir = sw_asprintf("%s/links%d", temp_dir, n);
	struct img_pack_result packed;
	struct rusage before, after;
	struct sw_error err;

	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(mount("tmpfs", dir, "tmpfs", 0, NULL), 0); /* much faster than a disk */
	for (int i = 0; i < n; i++) {
		sw_autofree char *a = sw_asprintf("%s/a%d", dir, i);
		sw_autofree char *b = sw_asprintf("%s/b%d", dir, i);

		close(open(a, O_WRONLY | O_CREAT, 0644));
		assert_int_equal(link(a, b), 0);
	}
	getrusage(RUSAGE_SELF, &before);
	assert_int_equal(img_pack(dir, 0, NULL, NULL, NULL, &packed, &err), 0);
	getrusage(RUSAGE_SELF, &after);
	assert_int_equal(packed.n_entries, 2 * n);
	assert_int_equal(umount(dir), 0);
	return (after.ru_utime.tv_sec - before.ru_utime.tv_sec) * 1000 +
	       (after.ru_utime.tv_usec - before.ru_utime.tv_usec) / 1000;
}

static void packing_hard_links_takes_linear_time(void **state)
{
	long few_links_ms = cpu_ms_to_pack_hard_links(10000),
	     many_links_ms = cpu_ms_to_pack_hard_links(40000);

	(void)state;
	assert_true(many_links_ms < 8 * few_links_ms + 100);
}

static void special_files_and_metadata_survive_packing_and_unpacking(void **state)
{
	sw_auto(sw_buf) struct sw_buf tar = SW_BUF_INIT(1 << 20);
	struct img_unpack_result unpacked;
	struct img_pack_result packed;
	struct img_unpack *unpack;
	struct sw_error err;

	(void)state;
	assert_int_equal(chdir(temp_dir), 0);
	assert_int_equal(
		system("mkdir special copy && cd special && mknod c c 1 3 && mknod b b 7 2 && "
		       "mkfifo p && mkdir -m 1777 d && seq 60000 >f && chown 5:6 * && chmod 6755 f "
		       "&& touch -d @9 * && stat -c '%n %A %u:%g %t:%T %Y' * >../before"),
		0);
	assert_int_equal(mknod("special/socket", S_IFSOCK, 0), 0); /* sockets are not packed */
	assert_int_equal(img_pack("special", 1000, NULL, append_to_buf, &tar, &packed, &err), 0);
	assert_int_equal(img_unpack_start("copy", TAR_MODE_NO_WHITEOUTS, NULL, &unpack, &err), 0);
	assert_int_equal(img_unpack_feed(unpack, tar.data, tar.len, &err), 0);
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
		cmocka_unit_test(packed_xattrs_are_portable_sorted_and_not_repeated),
		cmocka_unit_test(a_missing_directory_or_an_overlong_path_is_not_packed),
		cmocka_unit_test(the_depth_limit_does_not_count_sibling_directories),
		cmocka_unit_test(a_layer_survives_a_round_trip),
		cmocka_unit_test(archives_from_other_tools_can_be_unpacked_and_rebuilt),
		cmocka_unit_test(a_duplicate_name_in_an_archive_is_reported),
		cmocka_unit_test(the_store_keeps_the_layers_of_cached_build_steps),
		cmocka_unit_test(removing_an_image_keeps_the_layers_of_unfinished_pulls_and_builds),
		cmocka_unit_test(layers_and_images_in_use_are_not_removed),
		cmocka_unit_test(an_image_is_kept_while_it_has_a_name),
		cmocka_unit_test(layers_are_synced_before_their_image_is_recorded),
		cmocka_unit_test(packing_hard_links_takes_linear_time),
		cmocka_unit_test(special_files_and_metadata_survive_packing_and_unpacking),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
