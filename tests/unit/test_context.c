// links: build
/*
 * Tests how a node handles the context of an image build: which entries it accepts, which files it
 * requests from the client, and how it computes digests. Also tests the pool, a directory that
 * caches file contents between builds.
 */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/context.h"
#include "runtime/builder/pool.h"
#include "runtime/builder/selection.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

static char pool_dir[64];

static int setup(void **state)
{
	(void)state;
	snprintf(pool_dir, sizeof pool_dir, "/tmp/test_context.XXXXXX");
	return mkdtemp(pool_dir) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(pool_dir, &err);
}

static int add_file(struct bld_context *c, const char *path, const char *text, struct sw_error *err)
{
	char hex[SW_SHA256_HEX_SIZE];

	return bld_context_add(c, path, S_IFREG | 0644, strlen(text), 0,
			       sw_sha256_hex(text, strlen(text), hex), "", err);
}

/* Adds `n` directories whose names are consecutive numbers, starting at `first`. */
static void add_dirs(struct bld_context *c, size_t first, size_t n)
{
	struct sw_error err;
	char path[32];

	for (size_t i = first; i < first + n; i++) {
		snprintf(path, sizeof path, "%zu", i);
		assert_int_equal(bld_context_add(c, path, S_IFDIR | 0755, 0, 0, "", "", &err), 0);
	}
}

static void invalid_paths_and_file_types_are_refused(void **state)
{
	static const char *const bad_paths[] = {"",     "/",      "/etc", ".", "..",
						"../a", "a/../b", "a//b", "a/"};
	struct bld_context *c = bld_context_new(pool_dir);
	char long_path[BLD_CONTEXT_PATH_MAX + 2];
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(bad_paths); i++)
		assert_int_equal(add_file(c, bad_paths[i], "x", &err), SW_EINVAL);
	memset(long_path, 'a', sizeof long_path);
	long_path[sizeof long_path - 1] = 0;
	assert_int_equal(add_file(c, long_path, "x", &err), SW_EINVAL);
	assert_int_equal(bld_context_add(c, "l", S_IFLNK, 0, 0, "", long_path, &err), SW_EINVAL);
	long_path[sizeof long_path - 2] = 0;
	assert_int_equal(bld_context_add(c, "l", S_IFLNK, 0, 0, "", long_path, &err), 0);
	assert_int_equal(add_file(c, long_path, "x", &err), 0);
	assert_int_equal(add_file(c, "a\nb", "x", &err), 0);
	assert_int_equal(add_file(c, "\xff\xfe", "x", &err), 0);
	assert_int_equal(bld_context_add(c, "f", S_IFIFO | 0644, 0, 0, "", "", &err), SW_EINVAL);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	bld_context_free(c);
}

static void duplicate_paths_are_refused(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	struct sw_error err;

	(void)state;
	assert_int_equal(add_file(c, "a", "x", &err), 0);
	assert_int_equal(add_file(c, "a", "y", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), SW_EINVAL);
	bld_context_free(c);
}

static void identical_files_are_requested_only_once(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	sw_autofree uint32_t *missing = NULL, *still_missing = NULL;
	struct sw_error err;
	uint64_t missing_bytes;

	(void)state;
	assert_int_equal(add_file(c, "b", "same", &err), 0);
	assert_int_equal(add_file(c, "a", "same", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(bld_context_find_missing(c, &missing, &missing_bytes), 1);
	assert_int_equal(missing_bytes, 4);
	assert_int_equal(bld_context_store_chunk(c, missing[0], "sam", 3, true, &err),
			 SW_ECONFLICT);
	assert_int_equal(bld_context_store_chunk(c, missing[0], "sane", 4, true, &err),
			 SW_ECONFLICT);
	assert_int_equal(bld_context_store_chunk(c, missing[0], "same!", 5, false, &err),
			 SW_ECONFLICT);
	assert_int_equal(bld_context_store_chunk(c, missing[0], "sa", 2, false, &err), 0);
	assert_int_equal(bld_context_store_chunk(c, missing[0], "me", 2, true, &err), 0);
	assert_int_equal(bld_context_find_missing(c, &still_missing, &missing_bytes), 0);
	assert_int_equal(missing_bytes, 0);
	bld_context_free(c);
}

/* Simulates a host crash by truncating the content that the previous test stored. */
static void truncated_content_is_requested_again(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	sw_autofree char *truncate_command =
		sw_asprintf("find %s -type f -exec truncate -s 2 {} +", pool_dir);
	sw_autofree uint32_t *missing = NULL;
	struct sw_error err;
	uint64_t missing_bytes;

	(void)state;
	assert_int_equal(system(truncate_command), 0);
	assert_int_equal(add_file(c, "b", "same", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(bld_context_find_missing(c, &missing, &missing_bytes), 1);
	bld_context_free(c);
}

/* Returns where the pool at `dir` stores a file with the content `text` and mode 0644. */
static char *content_path(const char *dir, const char *text)
{
	char hex[SW_SHA256_HEX_SIZE];

	sw_sha256_hex(text, strlen(text), hex);
	return sw_asprintf("%s/%.2s/%s-644", dir, hex, hex);
}

static void set_age(const char *path, time_t seconds)
{
	const struct timespec timestamp = {.tv_sec = time(NULL) - seconds};

	assert_int_equal(utimensat(AT_FDCWD, path, (struct timespec[]){timestamp, timestamp}, 0),
			 0);
}

static size_t count_missing(struct bld_context *c)
{
	sw_autofree uint32_t *missing = NULL;
	uint64_t missing_bytes;

	return bld_context_find_missing(c, &missing, &missing_bytes);
}

static void a_cached_file_is_reused_only_if_it_matches_exactly(void **state)
{
	sw_autofree char *dir = sw_asprintf("%s/identity", pool_dir),
			 *path = content_path(dir, "one");
	struct bld_context *c = bld_context_new(dir);
	char hex[SW_SHA256_HEX_SIZE];
	struct sw_error err;

	(void)state;
	sw_sha256_hex("one", 3, hex);
	assert_int_equal(add_file(c, "a", "one", &err), 0);
	assert_int_equal(add_file(c, "b", "two", &err), 0);
	assert_int_equal(bld_context_add(c, "c", S_IFREG | 0755, 3, 0, hex, "", &err), 0);
	assert_int_equal(add_file(c, "d", "one", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(count_missing(c), 3);
	assert_int_equal(bld_context_store_chunk(c, 0, "one", 3, true, &err), 0);
	assert_int_equal(count_missing(c), 2);
	assert_int_equal(truncate(path, 2), 0);
	assert_int_equal(count_missing(c), 3);
	assert_int_equal(bld_context_store_chunk(c, 4, "one", 3, true, &err), SW_EINVAL);
	assert_int_equal(unlink(path) ?: mkdir(path, 0700), 0);
	assert_true(bld_context_store_chunk(c, 0, "one", 3, true, &err) < 0);
	assert_non_null(strstr(err.msg, "store a file from the build context"));
	bld_context_free(c);
}

/* While a context exists, pruning spares what was used in the ten minutes before, such as "e". */
static void pruning_removes_the_least_recently_used_content(void **state)
{
	static const struct {
		const char *text;
		time_t age_s;
	} files[] = {{"a", 2000}, {"b", 4000}, {"c", 700}, {"d", 3000}, {"e", 400}};
	static const struct {
		uint64_t keep_bytes;
		const char *kept_files;
	} rows[] = {{5, "abcde"}, {4, "acde"}, {3, "ace"}, {2, "ce"}, {0, "e"}};
	sw_autofree char *dir = sw_asprintf("%s/pruned", pool_dir),
			 *newest_path = content_path(dir, "e");
	struct bld_context *c = bld_context_new(dir);
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_context_prune_pool(dir, 0, &err), 0);
	for (size_t i = 0; i < SW_COUNT(files); i++)
		assert_int_equal(add_file(c, files[i].text, files[i].text, &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	for (uint32_t i = 0; i < SW_COUNT(files); i++) {
		sw_autofree char *path = content_path(dir, files[i].text);

		assert_int_equal(bld_context_store_chunk(c, i, files[i].text, 1, true, &err), 0);
		set_age(path, files[i].age_s);
	}
	for (size_t k = 0; k < SW_COUNT(rows); k++) {
		assert_int_equal(bld_context_prune_pool(dir, rows[k].keep_bytes, &err), 0);
		for (size_t i = 0; i < SW_COUNT(files); i++) {
			sw_autofree char *path = content_path(dir, files[i].text);

			assert_int_equal(sw_path_exists(path),
					 strstr(rows[k].kept_files, files[i].text) != NULL);
		}
	}
	/* Content that a build finds in the pool counts as used. */
	set_age(newest_path, 1000);
	assert_int_equal(count_missing(c), 4);
	assert_int_equal(bld_context_prune_pool(dir, 0, &err), 0);
	assert_true(sw_path_exists(newest_path));
	bld_context_free(c);
	assert_int_equal(bld_context_prune_pool(dir, 0, &err), 0);
	assert_false(sw_path_exists(newest_path));
}

static int digest_of(const struct bld_context *c, const char *pattern, char *hex)
{
	const struct bld_query query = {.pattern = pattern, .excludes = (char *[]){"**/log", NULL}};
	sw_auto(bld_selection) struct bld_selection s = {0};
	struct sw_error err;

	return bld_select(bld_tree_of_context(c), &query, &s, &err)
		       ?: bld_selection_digest(&s, 0, NULL, hex, &err);
}

static void a_tree_has_the_directories_that_an_older_client_leaves_out(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	struct bld_tree *tree = bld_tree_of_context(c);
	sw_autofree char *text = NULL;
	struct bld_node *node;
	struct sw_error err;

	(void)state;
	assert_int_equal(add_file(c, "a/b/c/file", "deep", &err), 0);
	assert_int_equal(add_file(c, "a/b.txt", "deep", &err), 0);
	assert_int_equal(bld_context_add(c, "a/b", S_IFDIR | 01770, 0, 42, "", "", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(bld_context_read_file(c, "a/b", 9, &text, NULL, &err), SW_ENOTFOUND);
	assert_string_equal(err.msg, "the context has no file named a/b");
	assert_int_equal(bld_tree_follow(tree, "./a/b/", &node, &err), 0);
	assert_int_equal(node->mode, S_IFDIR | 01770);
	assert_int_equal(node->mtime, 42);
	assert_int_equal(node->parent->n_children, 2);
	assert_true(bld_tree_read_text(tree, "a/b/c/file", &text, &err) < 0);
	assert_non_null(strstr(err.msg, "can't open the content of a/b/c/file"));
	assert_int_equal(bld_context_store_chunk(c, 0, "deep", 4, true, &err), 0);
	assert_int_equal(bld_tree_read_text(tree, "a/b/c/file", &text, &err), 0);
	assert_string_equal(text, "deep");
	bld_tree_free(tree);
	bld_context_free(c);
}

static void a_damaged_memo_is_not_recalled(void **state)
{
	sw_autofree char *path = bld_pool_path(pool_dir, "abcd", "memo");
	char memo[5] = "";

	(void)state;
	bld_pool_remember(pool_dir, "abcd", "text", sizeof memo);
	assert_true(bld_pool_recall(pool_dir, "abcd", memo, sizeof memo));
	assert_string_equal(memo, "text");
	assert_int_equal(truncate(path, 0) ?: truncate(path, sizeof memo + SW_SHA256_SIZE), 0);
	assert_false(bld_pool_recall(pool_dir, "abcd", memo, sizeof memo));
}

static void the_total_size_does_not_overflow(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	sw_autofree uint32_t *missing = NULL;
	struct sw_error err;
	char hex[SW_SHA256_HEX_SIZE];
	uint64_t missing_bytes;

	(void)state;
	for (int i = 0; i < 3; i++) {
		char path[2] = {(char)('a' + i)};

		assert_int_equal(bld_context_add(c, path, S_IFREG | 0644, UINT64_MAX / 2, 0,
						 sw_sha256_hex(path, 1, hex), "", &err),
				 0);
	}
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(bld_context_find_missing(c, &missing, &missing_bytes), 3);
	assert_true(missing_bytes == UINT64_MAX);
	bld_context_free(c);
}

static void the_number_of_entries_is_bounded_across_all_contexts(void **state)
{
	struct bld_context *a = bld_context_new(pool_dir), *b = bld_context_new(pool_dir);
	struct sw_error err;

	(void)state;
	add_dirs(a, 0, BLD_CONTEXT_ENTRIES_MAX / 2);
	add_dirs(b, 0, BLD_CONTEXT_ENTRIES_MAX / 2);
	assert_int_equal(bld_context_add(b, "more", S_IFDIR | 0755, 0, 0, "", "", &err),
			 SW_ETOOBIG);
	assert_non_null(strstr(err.msg, "2097152 entries"));
	assert_non_null(strstr(err.msg, ".dockerignore"));
	bld_context_free(a);
	assert_int_equal(bld_context_add(b, "more", S_IFDIR | 0755, 0, 0, "", "", &err), 0);
	bld_context_free(b);
}

static void the_total_length_of_paths_is_bounded(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	char path[BLD_CONTEXT_PATH_MAX + 1];
	struct sw_error err;
	size_t n_added = 0;

	(void)state;
	memset(path, 'a', sizeof path - 1);
	path[sizeof path - 1] = 0;
	while (n_added <= BLD_CONTEXT_PATH_BYTES_QUOTA / BLD_CONTEXT_PATH_MAX &&
	       bld_context_add(c, path, S_IFDIR | 0755, 0, 0, "", "", &err) == 0)
		n_added++;
	assert_int_equal(n_added, BLD_CONTEXT_PATH_BYTES_QUOTA / BLD_CONTEXT_PATH_MAX);
	assert_int_equal(err.code, SW_ETOOBIG);
	/* A link's target counts too, and a total exactly at the limit is allowed. */
	path[BLD_CONTEXT_PATH_BYTES_QUOTA % BLD_CONTEXT_PATH_MAX] = 0;
	assert_int_equal(bld_context_add(c, "l", S_IFLNK, 0, 0, "", path, &err), SW_ETOOBIG);
	assert_int_equal(bld_context_add(c, "l", S_IFLNK, 0, 0, "", path + 1, &err), 0);
	bld_context_free(c);
	c = bld_context_new(pool_dir);
	add_dirs(c, 0, 1);
	bld_context_free(c);
}

static void the_digest_of_a_directory_depends_on_its_own_files_only(void **state)
{
	static const char *const patterns[] = {"0", "0*"};
	/* The contents of 0/file and 1/file in each context. */
	static const char *const contents[][2] = {{"a", "a"}, {"a", "b"}, {"b", "a"}};
	char hex[SW_COUNT(contents)][SW_SHA256_HEX_SIZE];
	struct sw_error err;

	(void)state;
	for (size_t k = 0; k < SW_COUNT(patterns); k++) {
		for (size_t i = 0; i < SW_COUNT(contents); i++) {
			struct bld_context *c = bld_context_new(pool_dir);

			add_dirs(c, 0, 2);
			assert_int_equal(add_file(c, "0/file", contents[i][0], &err), 0);
			assert_int_equal(add_file(c, "1/file", contents[i][1], &err), 0);
			assert_int_equal(bld_context_finalize(c, &err), 0);
			assert_int_equal(digest_of(c, patterns[k], hex[i]), 0);
			bld_context_free(c);
		}
		assert_string_equal(hex[0], hex[1]);
		assert_string_not_equal(hex[0], hex[2]);
	}
}

static void an_entry_below_a_symlink_is_not_in_the_tree(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	struct bld_selection all;
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_context_add(c, "a", S_IFLNK | 0777, 0, 0, "", pool_dir, &err), 0);
	assert_int_equal(bld_context_add(c, "a/x", S_IFLNK | 0777, 0, 0, "", "/", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(
		bld_select(bld_tree_of_context(c), &(struct bld_query){.pattern = "."}, &all, &err),
		0);
	assert_int_equal(all.n_items, 2);
	assert_string_equal(all.items[1].name, "a");
	bld_selection_fini(&all);
	bld_context_free(c);
}

static void malformed_entries_and_uploads_are_refused(void **state)
{
	struct bld_context *c = bld_context_new(pool_dir);
	sw_autofree char *malformed_digest = sw_asprintf("%064dx", 0);
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_context_add(c, "f", S_IFREG, 0, 0, malformed_digest, "", &err),
			 SW_EINVAL);
	assert_int_equal(bld_context_add(c, "f", S_IFREG, 0, 0, malformed_digest + 1, "", &err),
			 SW_EINVAL);
	assert_int_equal(bld_context_add(c, "l", S_IFLNK, 0, 0, "", "", &err), SW_EINVAL);
	assert_int_equal(add_file(c, "a", "aa", &err), 0);
	assert_int_equal(add_file(c, "b", "bb", &err), 0);
	add_dirs(c, 0, 1);
	assert_int_equal(bld_context_store_chunk(c, 0, "a", 1, false, &err), SW_EINVAL);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(bld_context_store_chunk(c, 2, "a", 1, false, &err), SW_EINVAL);
	assert_int_equal(bld_context_store_chunk(c, 3, "a", 1, false, &err), SW_EINVAL);
	assert_int_equal(bld_context_store_chunk(c, 0, "a", 1, false, &err), 0);
	assert_int_equal(bld_context_store_chunk(c, 1, "b", 1, false, &err), SW_EINVAL);
	bld_context_free(c);
}

static void an_interrupted_upload_leaves_no_file(void **state)
{
	sw_autofree char *check_command = sw_asprintf("! grep -rq unfinished %s", pool_dir);
	struct bld_context *c = bld_context_new(pool_dir);
	struct sw_error err;

	(void)state;
	assert_int_equal(add_file(c, "a", "unfinished file", &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(bld_context_store_chunk(c, 0, "unfinished", 10, false, &err), 0);
	bld_context_free(c);
	assert_int_equal(system(check_command), 0);
}

/*
 * Describes a directory that holds a regular file, a symlink and a log file. The log file is
 * excluded from the digest.
 */
struct digest_input {
	const char *directory, *file_name;
	mode_t mode;
	const char *text, *link_target, *log_text;
};

static void compute_digest(const struct digest_input *in, const char *pattern, char *hex)
{
	sw_autofree char *file = sw_asprintf("%s/%s", in->directory, in->file_name);
	sw_autofree char *link = sw_asprintf("%s/link", in->directory);
	sw_autofree char *log = sw_asprintf("%s/log", in->directory);
	struct bld_context *c = bld_context_new(pool_dir);
	struct sw_error err;

	sw_sha256_hex(in->text, strlen(in->text), hex);
	assert_int_equal(bld_context_add(c, in->directory, S_IFDIR | 0755, 0, 0, "", "", &err), 0);
	assert_int_equal(bld_context_add(c, file, S_IFREG | in->mode, 1, 0, hex, "", &err), 0);
	assert_int_equal(bld_context_add(c, link, S_IFLNK, 0, 0, "", in->link_target, &err), 0);
	assert_int_equal(add_file(c, log, in->log_text, &err), 0);
	assert_int_equal(bld_context_finalize(c, &err), 0);
	assert_int_equal(digest_of(c, pattern, hex), 0);
	bld_context_free(c);
}

static void a_digest_depends_on_names_modes_contents_and_link_targets(void **state)
{
	static const struct digest_input original = {"d", "f", 0644, "x", "t", "1"};
	static const struct {
		struct digest_input changed;
		const char *original_pattern, *changed_pattern; /* select the paths to hash */
		bool same_digest;
	} rows[] = {{{"d", "g", 0644, "x", "t", "1"}, ".", ".", false},
		    {{"d", "f", 0755, "x", "t", "1"}, ".", ".", false},
		    {{"d", "f", 0644, "y", "t", "1"}, ".", ".", false},
		    {{"d", "f", 0644, "x", "u", "1"}, ".", ".", false},
		    {{"d", "f", 0644, "x", "t", "2"}, ".", ".", true},
		    {{"d", "f", 0644, "y", "t", "1"}, "d/f", "d/f", false},
		    {{"d", "f", 0644, "y", "t", "1"}, "d/f*", "d/f*", false},
		    {{"d", "g", 0644, "x", "t", "1"}, "d/f", "d/g", false},
		    {{"e", "f", 0644, "x", "t", "1"}, "d", "e", true}};
	char before[SW_SHA256_HEX_SIZE], after[SW_SHA256_HEX_SIZE];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		compute_digest(&original, rows[i].original_pattern, before);
		compute_digest(&rows[i].changed, rows[i].changed_pattern, after);
		if (sw_streq(before, after) != rows[i].same_digest)
			fail_msg("row %zu: the digest should %s", i,
				 rows[i].same_digest ? "stay the same" : "change");
	}
}

/* If a symlink itself were hashed, changes to the file that it points to would go unnoticed. */
static void a_digest_covers_what_a_symlink_leads_to(void **state)
{
	static const char *const rows[][2] = {
		{"f", "d/link"}, {"/d/f", "d/li*"}, {".", "d/link/f"}, {"..", "d/link/d/f*"}};
	char before[SW_SHA256_HEX_SIZE], after[SW_SHA256_HEX_SIZE];

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		compute_digest(&(struct digest_input){"d", "f", 0644, "x", rows[i][0], ""},
			       rows[i][1], before);
		compute_digest(&(struct digest_input){"d", "f", 0644, "y", rows[i][0], ""},
			       rows[i][1], after);
		assert_string_not_equal(before, after);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(malformed_entries_and_uploads_are_refused),
		cmocka_unit_test(an_interrupted_upload_leaves_no_file),
		cmocka_unit_test(an_entry_below_a_symlink_is_not_in_the_tree),
		cmocka_unit_test(invalid_paths_and_file_types_are_refused),
		cmocka_unit_test(duplicate_paths_are_refused),
		cmocka_unit_test(identical_files_are_requested_only_once),
		cmocka_unit_test(truncated_content_is_requested_again),
		cmocka_unit_test(a_cached_file_is_reused_only_if_it_matches_exactly),
		cmocka_unit_test(pruning_removes_the_least_recently_used_content),
		cmocka_unit_test(a_tree_has_the_directories_that_an_older_client_leaves_out),
		cmocka_unit_test(a_damaged_memo_is_not_recalled),
		cmocka_unit_test(the_total_size_does_not_overflow),
		cmocka_unit_test(the_number_of_entries_is_bounded_across_all_contexts),
		cmocka_unit_test(the_total_length_of_paths_is_bounded),
		cmocka_unit_test(the_digest_of_a_directory_depends_on_its_own_files_only),
		cmocka_unit_test(a_digest_depends_on_names_modes_contents_and_link_targets),
		cmocka_unit_test(a_digest_covers_what_a_symlink_leads_to),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
