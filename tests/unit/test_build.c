// links: build
// runs: swarm-tar
/*
 * Tests builds that have no RUN step. The tests check the files in the image, the owners of those
 * files, and which steps come from the cache.
 */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/build.h"
#include "runtime/builder/context.h"
#include "runtime/image/pack.h"
#include "runtime/image/store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

struct fixture {
	char dir[64];
	struct img_store *store;
	struct bld_context *context;
	atomic_uint n_steps_cached, n_steps_done; /* in the last build */
	atomic_bool cancel;
	struct img_image *image; /* the result of the last build */
	struct sw_error err;
	int64_t source_date_epoch;
};

/* ---- callbacks that the builder invokes ---- */

static int stub_get_image(void *ctx, const char *name, bool pull, struct img_image **ret,
			  struct sw_error *err)
{
	(void)ctx, (void)pull, (void)ret;
	return sw_fail(err, SW_ENOTFOUND, "no image %s", name);
}

static int stub_get_network(void *ctx, const char **ret_netns, const char **ret_resolv_conf,
			    struct sw_error *err)
{
	(void)ctx, (void)ret_netns, (void)ret_resolv_conf;
	return sw_fail(err, SW_EUNSUPP, "no network");
}

static void build_on_event(void *ctx, const struct bld_event *e)
{
	struct fixture *f = ctx;

	f->n_steps_cached += e->kind == BLD_EV_CACHED;
	f->n_steps_done += e->kind == BLD_EV_DONE;
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);
	sw_autofree char *store_dir = NULL, *uploaded_files_dir = NULL;

	*state = f;
	strcpy(f->dir, "/tmp/test_build.XXXXXX");
	if (mkdtemp(f->dir) == NULL)
		return -1;
	store_dir = sw_asprintf("%s/store", f->dir);
	uploaded_files_dir = sw_asprintf("%s/pool", store_dir);
	if (img_store_open(store_dir, &f->store, &f->err) != 0)
		return -1;
	f->context = bld_context_new(uploaded_files_dir);
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *secrets_dir = sw_asprintf("%s/run/secrets", f->dir);

	img_image_free(f->image);
	bld_context_free(f->context);
	img_store_close(f->store);
	/* The builder leaves this tmpfs mounted for the next build. */
	(void)umount2(secrets_dir, MNT_DETACH);
	assert_int_equal(sw_remove_tree(f->dir, &f->err), 0);
	free(f);
	return 0;
}

/* ---- contexts and builds ---- */

/*
 * Adds a file, directory or symlink to the build context. `text` is the content of a file or the
 * target of a symlink. File contents are uploaded later, by finish_context.
 */
static void add_entry(struct fixture *f, const char *path, mode_t mode, const char *text)
{
	char hex[SW_SHA256_HEX_SIZE] = "";
	bool is_file = S_ISREG(mode);

	if (is_file)
		sw_sha256_hex(text, strlen(text), hex);
	assert_int_equal(bld_context_add(f->context, path, mode, is_file ? strlen(text) : 0, 0, hex,
					 S_ISLNK(mode) ? text : "", &f->err),
			 0);
}

/*
 * Marks the context's list of entries as complete, and uploads the files. `texts` holds the content
 * of each entry, in the order in which the entries were added.
 */
static void finish_context(struct fixture *f, const char *const *texts)
{
	sw_autofree uint32_t *missing_indexes = NULL;
	uint64_t missing_bytes;
	size_t n_missing;

	assert_int_equal(bld_context_finalize(f->context, &f->err), 0);
	n_missing = bld_context_find_missing(f->context, &missing_indexes, &missing_bytes);
	for (size_t i = 0; i < n_missing; i++)
		assert_int_equal(bld_context_store_chunk(
					 f->context, missing_indexes[i], texts[missing_indexes[i]],
					 strlen(texts[missing_indexes[i]]), true, &f->err),
				 0);
}

static int build(struct fixture *f, const char *dockerfile)
{
	sw_autofree char *run_dir = sw_asprintf("%s/run", f->dir),
			 *cache_dir = sw_asprintf("%s/c", f->dir);
	sw_autofree char *image_id = NULL;
	const struct bld_host host = {.store = f->store,
				      .run_dir = run_dir,
				      .cache_dir = cache_dir,
				      .runtime = "/bin/false",
				      .shim = "/bin/false",
				      .cgroup_parent = "none",
				      .get_image = stub_get_image,
				      .get_network = stub_get_network,
				      .on_event = build_on_event,
				      .ctx = f,
				      .cancel = &f->cancel};
	const struct bld_options options = {.dockerfile_name = "Dockerfile",
					    .dockerfile_text = dockerfile,
					    .dockerfile_len = strlen(dockerfile),
					    .target = "",
					    .context = f->context,
					    .source_date_epoch = f->source_date_epoch,
					    .network = "",
					    .platform = ""};
	int rc;

	f->n_steps_cached = f->n_steps_done = 0;
	img_image_free(f->image);
	f->image = NULL;
	rc = bld_build(&host, &options, &image_id, &f->err);
	if (rc != 0)
		fprintf(stderr, "%s\n", f->err.msg);
	return rc == 0 ? img_store_get(f->store, image_id, &f->image, &f->err) : rc;
}

/* Looks up a file in the image, in the topmost layer that has it. */
static bool find_in_image(const struct fixture *f, const char *path, struct stat *ret)
{
	for (size_t i = sw_strv_len(f->image->layer_dirs); i-- > 0;) {
		sw_autofree char *full_path = sw_asprintf("%s%s", f->image->layer_dirs[i], path);

		if (lstat(full_path, ret) == 0)
			return true;
	}
	return false;
}

static void add_two_files(struct fixture *f)
{
	static const char *const texts[] = {"one", "", "two"};

	add_entry(f, "a", S_IFREG | 0640, texts[0]);
	add_entry(f, "d", S_IFDIR | 0755, NULL);
	add_entry(f, "d/b", S_IFREG | 0755, texts[2]);
	finish_context(f, texts);
}

/* ---- tests ---- */

static void copied_files_get_the_requested_owner_and_mode(void **state)
{
	struct fixture *f = *state;
	struct stat st;

	if (geteuid() != 0)
		skip();
	add_two_files(f);
	assert_int_equal(build(f, "FROM scratch\nCOPY a /x/\nCOPY --chown=5:6 --chmod=600 d /y\n"),
			 0);
	assert_true(find_in_image(f, "/x/a", &st));
	assert_int_equal(st.st_uid, 0);
	assert_int_equal(st.st_mode, S_IFREG | 0640);
	assert_int_equal(st.st_size, 3);
	assert_true(find_in_image(f, "/y/b", &st));
	assert_int_equal(st.st_uid, 5);
	assert_int_equal(st.st_gid, 6);
	assert_int_equal(st.st_mode & 07777, 0600);
	assert_false(find_in_image(f, "/a", &st));
}

/* Everything in an instruction that affects its layer is part of the cache key. */
static void only_an_identical_step_comes_from_the_cache(void **state)
{
	static const char *const variants[] = {
		"COPY --chown=5:7 a /x/",           "COPY --chmod=600 --chown=5:6 a /x/",
		"COPY --chown=5:6 a /z/",           "COPY --chown=5:6 d /x/",
		"COPY --chown=5:6 --parents a /x/", "ADD --chown=5:6 a /x/",
		"COPY --chown=5:6 <<a /x/\none\na",
	};
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	add_two_files(f);
	assert_int_equal(build(f, "FROM scratch\nCOPY --chown=5:6 a /x/\n"), 0);
	assert_int_equal(f->n_steps_cached, 0);
	assert_int_equal(build(f, "FROM scratch\nCOPY --chown=5:6 a /x/\n"), 0);
	assert_int_equal(f->n_steps_cached, 1);
	for (size_t i = 0; i < SW_COUNT(variants); i++) {
		sw_autofree char *text = sw_asprintf("FROM scratch\n%s\n", variants[i]);

		assert_int_equal(build(f, text), 0);
		assert_int_equal(f->n_steps_cached, 0);
	}
}

static void a_stage_can_copy_files_from_another_stage(void **state)
{
	struct fixture *f = *state;
	struct stat st;

	if (geteuid() != 0)
		skip();
	add_two_files(f);
	assert_int_equal(build(f, "FROM scratch AS one\nCOPY --chown=5:6 . /all\n"
				  "FROM scratch\nWORKDIR /w\nCOPY --from=one /all/d/b c\n"),
			 0);
	assert_true(find_in_image(f, "/w/c", &st));
	assert_int_equal(st.st_size, 3);
	assert_int_equal(st.st_mode & 07777, 0755);
	assert_false(find_in_image(f, "/all", &st));
	assert_int_equal(build(f, "FROM scratch\nCOPY nowhere /x\n"), SW_ENOTFOUND);
	assert_int_equal(f->err.code, SW_ENOTFOUND);
}

static void the_add_instruction_unpacks_archives_but_copy_does_not(void **state)
{
	static const char *const commands[] = {"tar c -C /etc passwd", "tar cz -C /etc passwd"};
	static char data[2][1 << 20];
	struct fixture *f = *state;
	sw_autofree uint32_t *missing_indexes = NULL;
	size_t sizes[2];
	uint64_t missing_bytes;
	struct stat st;

	if (geteuid() != 0)
		skip();
	for (size_t i = 0; i < 2; i++) {
		FILE *tar = popen(commands[i], "r");
		char hex[SW_SHA256_HEX_SIZE];

		sizes[i] = fread(data[i], 1, sizeof data[i], tar);
		assert_int_equal(pclose(tar), 0);
		assert_int_equal(bld_context_add(f->context, i == 0 ? "tar" : "tgz", S_IFREG | 0644,
						 sizes[i], 0, sw_sha256_hex(data[i], sizes[i], hex),
						 "", &f->err),
				 0);
	}
	assert_int_equal(bld_context_finalize(f->context, &f->err), 0);
	assert_int_equal(bld_context_find_missing(f->context, &missing_indexes, &missing_bytes), 2);
	for (uint32_t i = 0; i < 2; i++)
		assert_int_equal(
			bld_context_store_chunk(f->context, i, data[i], sizes[i], true, &f->err),
			0);
	assert_int_equal(build(f, "FROM scratch\nADD tar /a/\nADD tgz /b/\nCOPY tar /c/\nADD "
				  "--unpack=false tar /d/\n"),
			 0);
	assert_true(find_in_image(f, "/a/passwd", &st) && find_in_image(f, "/b/passwd", &st));
	assert_true(find_in_image(f, "/c/tar", &st) && find_in_image(f, "/d/tar", &st));
	assert_false(find_in_image(f, "/a/tar", &st));
}

enum { N_DIRS = 60, N_FILES = 100 };

/* Replaces the context with a large one. The file d07/f07 holds `special_text`. */
static void make_large_context(struct fixture *f, const char *special_text)
{
	static const char *texts[N_DIRS * (N_FILES + 1)];
	sw_autofree char *pool = sw_asprintf("%s/store/pool", f->dir);
	char path[32];
	size_t n = 0;

	bld_context_free(f->context);
	f->context = bld_context_new(pool);
	for (int dir = 0; dir < N_DIRS; dir++) {
		snprintf(path, sizeof path, "d%02d", dir);
		add_entry(f, path, S_IFDIR | 0750, texts[n++] = NULL);
		for (int file = 0; file < N_FILES; file++) {
			snprintf(path, sizeof path, "d%02d/f%02d", dir, file);
			add_entry(f, path, S_IFREG | 0644,
				  texts[n++] = dir == 7 && file == 7 ? special_text : "text");
		}
	}
	finish_context(f, texts);
}

static void an_edit_in_a_large_context_changes_one_layer_of_many(void **state)
{
	static const char dockerfile[] = "FROM scratch\nCOPY --chown=5:6 . /app\n";
	struct fixture *f = *state;
	sw_autostrv char **first_layers = NULL;
	size_t n_new = 0;
	char path[32];
	struct stat st;

	if (geteuid() != 0)
		skip();
	f->source_date_epoch = IMG_KEEP_TIMESTAMPS;
	make_large_context(f, "before");
	assert_int_equal(build(f, dockerfile), 0);
	first_layers = take_ptr(&f->image->layer_dirs);
	assert_in_range(sw_strv_len(first_layers), 8, 16);
	make_large_context(f, "and after");
	assert_int_equal(build(f, dockerfile), 0);
	for (char **layer = f->image->layer_dirs; *layer != NULL; layer++)
		n_new += !sw_strv_has(first_layers, *layer);
	assert_int_equal(n_new, 1);
	for (int i = 0; i < N_DIRS * N_FILES; i++) {
		snprintf(path, sizeof path, "/app/d%02d/f%02d", i / N_FILES, i % N_FILES);
		assert_true(find_in_image(f, path, &st));
		assert_int_equal(st.st_size, i == 7 * N_FILES + 7 ? 9 : 4);
		assert_int_equal(st.st_uid, 5);
		*strrchr(path, '/') = 0;
		assert_true(find_in_image(f, path, &st));
		assert_int_equal(st.st_mode, S_IFDIR | 0750);
		assert_int_equal(st.st_gid, 6);
	}
	assert_true(find_in_image(f, "/app", &st));
	assert_int_equal(st.st_uid, 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			an_edit_in_a_large_context_changes_one_layer_of_many, setup, teardown),
		cmocka_unit_test_setup_teardown(copied_files_get_the_requested_owner_and_mode,
						setup, teardown),
		cmocka_unit_test_setup_teardown(only_an_identical_step_comes_from_the_cache, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_stage_can_copy_files_from_another_stage, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			the_add_instruction_unpacks_archives_but_copy_does_not, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
