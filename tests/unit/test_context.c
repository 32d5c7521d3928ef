// links: build
/* A build context on the builder: which files it accepts, requests and refuses. */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/context.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static char pool[64];

static int setup(void **state)
{
	(void)state;
	snprintf(pool, sizeof pool, "/tmp/test_context.XXXXXX");
	return mkdtemp(pool) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(pool, &err);
}

static int add_file(struct bld_context *c, const char *path, const char *text, struct sw_error *err)
{
	char hex[SW_SHA256_HEX];

	return bld_context_add(c, path, S_IFREG | 0644, strlen(text), 0,
			       sw_sha256_hex(text, strlen(text), hex), "", err);
}

static void add_folders(struct bld_context *c, size_t from, size_t n)
{
	struct sw_error err;
	char path[32];

	for (size_t i = from; i < from + n; i++) {
		snprintf(path, sizeof path, "%zu", i);
		assert_int_equal(bld_context_add(c, path, S_IFDIR | 0755, 0, 0, "", "", &err), 0);
	}
}

static void paths_outside_the_context_are_refused(void **state)
{
	static const char *const bad_paths[] = {"",     "/",      "/etc", ".", "..",
						"../a", "a/../b", "a//b", "a/"};
	struct bld_context *c = bld_context_new(pool);
	char longest[BLD_CONTEXT_PATH_MAX + 2];
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(bad_paths); i++)
		assert_int_equal(add_file(c, bad_paths[i], "x", &err), SW_EINVAL);
	memset(longest, 'a', sizeof longest);
	longest[sizeof longest - 1] = 0;
	assert_int_equal(add_file(c, longest, "x", &err), SW_EINVAL);
	longest[sizeof longest - 2] = 0;
	assert_int_equal(add_file(c, longest, "x", &err), 0);
	assert_int_equal(add_file(c, "a\nb", "x", &err), 0);
	assert_int_equal(add_file(c, "\xff\xfe", "x", &err), 0);
	assert_int_equal(bld_context_add(c, "f", S_IFIFO | 0644, 0, 0, "", "", &err), SW_EINVAL);
	assert_int_equal(bld_context_seal(c, &err), 0);
	bld_context_free(c);
}

static void duplicate_paths_are_refused(void **state)
{
	struct bld_context *c = bld_context_new(pool);
	struct sw_error err;

	(void)state;
	assert_int_equal(add_file(c, "a", "x", &err), 0);
	assert_int_equal(add_file(c, "a", "y", &err), 0);
	assert_int_equal(bld_context_seal(c, &err), SW_EINVAL);
	bld_context_free(c);
}

static void each_file_content_is_requested_once(void **state)
{
	struct bld_context *c = bld_context_new(pool);
	sw_autofree uint32_t *missing = NULL, *none = NULL;
	struct sw_error err;
	uint64_t bytes;

	(void)state;
	assert_int_equal(add_file(c, "b", "same", &err), 0);
	assert_int_equal(add_file(c, "a", "same", &err), 0);
	assert_int_equal(bld_context_seal(c, &err), 0);
	assert_int_equal(bld_context_missing(c, &missing, &bytes), 1);
	assert_int_equal(bytes, 4);
	assert_int_equal(bld_context_put(c, missing[0], "sam", 3, true, &err), SW_ECONFLICT);
	assert_int_equal(bld_context_put(c, missing[0], "sane", 4, true, &err), SW_ECONFLICT);
	assert_int_equal(bld_context_put(c, missing[0], "same!", 5, false, &err), SW_ECONFLICT);
	assert_int_equal(bld_context_put(c, missing[0], "sa", 2, false, &err), 0);
	assert_int_equal(bld_context_put(c, missing[0], "me", 2, true, &err), 0);
	assert_int_equal(bld_context_missing(c, &none, &bytes), 0);
	assert_int_equal(bytes, 0);
	bld_context_free(c);
}

/* A host crash can leave truncated content. */
static void truncated_content_is_requested_again(void **state)
{
	struct bld_context *c = bld_context_new(pool);
	sw_autofree char *truncate_command =
		sw_asprintf("find %s -type f -exec truncate -s 2 {} +", pool);
	sw_autofree uint32_t *missing = NULL;
	struct sw_error err;
	uint64_t bytes;

	(void)state;
	assert_int_equal(system(truncate_command), 0);
	assert_int_equal(add_file(c, "b", "same", &err), 0);
	assert_int_equal(bld_context_seal(c, &err), 0);
	assert_int_equal(bld_context_missing(c, &missing, &bytes), 1);
	bld_context_free(c);
}

static void file_sizes_do_not_overflow(void **state)
{
	struct bld_context *c = bld_context_new(pool);
	sw_autofree uint32_t *missing = NULL;
	struct sw_error err;
	char hex[SW_SHA256_HEX];
	uint64_t bytes;

	(void)state;
	for (int i = 0; i < 3; i++) {
		char path[2] = {(char)('a' + i)};

		assert_int_equal(bld_context_add(c, path, S_IFREG | 0644, UINT64_MAX / 2, 0,
						 sw_sha256_hex(path, 1, hex), "", &err),
				 0);
	}
	assert_int_equal(bld_context_seal(c, &err), 0);
	assert_int_equal(bld_context_missing(c, &missing, &bytes), 3);
	assert_true(bytes == UINT64_MAX);
	bld_context_free(c);
}

/* The limit applies to all contexts together, so it also bounds concurrent builds. */
static void the_number_of_files_is_bounded_across_all_contexts(void **state)
{
	struct bld_context *a = bld_context_new(pool), *b = bld_context_new(pool);
	struct sw_error err;

	(void)state;
	add_folders(a, 0, BLD_CONTEXT_ENTRIES_MAX / 2);
	add_folders(b, 0, BLD_CONTEXT_ENTRIES_MAX / 2);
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
	struct bld_context *c = bld_context_new(pool);
	char path[BLD_CONTEXT_PATH_MAX + 1];
	struct sw_error err;
	size_t n = 0;

	(void)state;
	memset(path, 'a', sizeof path - 1);
	path[sizeof path - 1] = 0;
	while (n <= BLD_CONTEXT_PATHS_MAX / BLD_CONTEXT_PATH_MAX &&
	       bld_context_add(c, path, S_IFDIR | 0755, 0, 0, "", "", &err) == 0)
		n++;
	assert_int_equal(n, BLD_CONTEXT_PATHS_MAX / BLD_CONTEXT_PATH_MAX);
	assert_int_equal(err.code, SW_ETOOBIG);
	bld_context_free(c);
}

static void the_digest_of_a_folder_depends_on_its_own_files_only(void **state)
{
	static const char *const patterns[] = {"0", "0*"};
	static const char *const versions[][2] = {{"a", "a"}, {"a", "b"}, {"b", "a"}};
	char hex[SW_COUNT(versions)][SW_SHA256_HEX];
	struct sw_error err;

	(void)state;
	for (size_t k = 0; k < SW_COUNT(patterns); k++) {
		for (size_t i = 0; i < SW_COUNT(versions); i++) {
			struct bld_context *c = bld_context_new(pool);

			add_folders(c, 0, 2);
			assert_int_equal(add_file(c, "0/file", versions[i][0], &err), 0);
			assert_int_equal(add_file(c, "1/file", versions[i][1], &err), 0);
			assert_int_equal(bld_context_seal(c, &err), 0);
			assert_int_equal(bld_context_digest(c, patterns[k], NULL, hex[i], &err), 0);
			bld_context_free(c);
		}
		assert_string_equal(hex[0], hex[1]);
		assert_string_not_equal(hex[0], hex[2]);
	}
}

static void a_link_cannot_be_created_through_another(void **state)
{
	sw_autofree char *store_dir = sw_asprintf("%s/store", pool),
			 *escaped = sw_asprintf("%s/x", pool);
	struct bld_context *c = bld_context_new(pool);
	struct img_store *store;
	struct sw_error err;
	const char *tree;

	(void)state;
	assert_int_equal(img_store_open(store_dir, &store, &err), 0);
	assert_int_equal(bld_context_add(c, "a", S_IFLNK | 0777, 0, 0, "", pool, &err), 0);
	assert_int_equal(bld_context_add(c, "a/x", S_IFLNK | 0777, 0, 0, "", "/", &err), 0);
	assert_int_equal(bld_context_seal(c, &err), 0);
	assert_int_not_equal(bld_context_tree(c, store, &tree, &err), 0);
	assert_false(sw_path_exists(escaped));
	bld_context_free(c);
	img_store_close(store);
}

static void malformed_entries_and_parts_are_refused(void **state)
{
	struct bld_context *c = bld_context_new(pool);
	sw_autofree char *not_hex = sw_asprintf("%064dx", 0);
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_context_add(c, "f", S_IFREG, 0, 0, not_hex, "", &err), SW_EINVAL);
	assert_int_equal(bld_context_add(c, "f", S_IFREG, 0, 0, not_hex + 1, "", &err), SW_EINVAL);
	assert_int_equal(bld_context_add(c, "l", S_IFLNK, 0, 0, "", "", &err), SW_EINVAL);
	assert_int_equal(add_file(c, "a", "aa", &err), 0);
	assert_int_equal(add_file(c, "b", "bb", &err), 0);
	add_folders(c, 0, 1);
	assert_int_equal(bld_context_put(c, 0, "a", 1, false, &err), SW_EINVAL);
	assert_int_equal(bld_context_seal(c, &err), 0);
	assert_int_equal(bld_context_put(c, 2, "a", 1, false, &err), SW_EINVAL);
	assert_int_equal(bld_context_put(c, 3, "a", 1, false, &err), SW_EINVAL);
	assert_int_equal(bld_context_put(c, 0, "a", 1, false, &err), 0);
	assert_int_equal(bld_context_put(c, 1, "b", 1, false, &err), SW_EINVAL);
	bld_context_free(c);
}

static void an_interrupted_upload_leaves_no_file(void **state)
{
	sw_autofree char *grep_command = sw_asprintf("! grep -rq unfinished %s", pool);
	struct bld_context *c = bld_context_new(pool);
	struct sw_error err;

	(void)state;
	assert_int_equal(add_file(c, "a", "unfinished file", &err), 0);
	assert_int_equal(bld_context_seal(c, &err), 0);
	assert_int_equal(bld_context_put(c, 0, "unfinished", 10, false, &err), 0);
	bld_context_free(c);
	assert_int_equal(system(grep_command), 0);
}

/* The digest of a link would not change with the file that it points to. */
static void a_path_through_or_to_a_link_has_no_digest(void **state)
{
	static const struct {
		const char *pattern;
		int rc;
	} rows[] = {{"d/link", SW_EUNSUPP},   {"d/link/f", SW_EUNSUPP}, {"d/l*", SW_EUNSUPP},
		    {"d/link.txt", 0},        {"d/*.txt", 0},           {"d", 0},
		    {"d/none", SW_ENOTFOUND}, {"d/n*", SW_ENOTFOUND}};
	struct bld_context *c = bld_context_new(pool);
	char hex[SW_SHA256_HEX];
	struct sw_error err;

	(void)state;
	assert_int_equal(bld_context_add(c, "d", S_IFDIR | 0755, 0, 0, "", "", &err), 0);
	assert_int_equal(bld_context_add(c, "d/link", S_IFLNK | 0777, 0, 0, "", "..", &err), 0);
	assert_int_equal(add_file(c, "d/link.txt", "x", &err), 0);
	assert_int_equal(bld_context_seal(c, &err), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_int_equal(bld_context_digest(c, rows[i].pattern, NULL, hex, &err),
				 rows[i].rc);
	bld_context_free(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(malformed_entries_and_parts_are_refused),
		cmocka_unit_test(an_interrupted_upload_leaves_no_file),
		cmocka_unit_test(a_link_cannot_be_created_through_another),
		cmocka_unit_test(paths_outside_the_context_are_refused),
		cmocka_unit_test(duplicate_paths_are_refused),
		cmocka_unit_test(each_file_content_is_requested_once),
		cmocka_unit_test(truncated_content_is_requested_again),
		cmocka_unit_test(file_sizes_do_not_overflow),
		cmocka_unit_test(the_number_of_files_is_bounded_across_all_contexts),
		cmocka_unit_test(the_total_length_of_paths_is_bounded),
		cmocka_unit_test(the_digest_of_a_folder_depends_on_its_own_files_only),
		cmocka_unit_test(a_path_through_or_to_a_link_has_no_digest),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
