// links: build
// runs: swarm-tar
/* Builds without RUN: the files in the image, their owners, and which steps come from the cache. */
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/builder/build.h"
#include "runtime/builder/context.h"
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

struct world {
	char dir[64];
	struct img_store *store;
	struct bld_context *context;
	atomic_uint n_cached, n_done; /* step counts for the last build */
	atomic_bool cancel;
	struct img_image *image; /* the result of the last build */
	struct sw_error err;
};

/* ---- the builder's host ---- */

static int stub_find_image(void *ctx, const char *name, bool pull, struct img_image **ret,
			   struct sw_error *err)
{
	(void)ctx, (void)pull, (void)ret;
	return sw_fail(err, SW_ENOTFOUND, "no image %s", name);
}

static int stub_network(void *ctx, const char **ret_netns, const char **ret_resolv,
			struct sw_error *err)
{
	(void)ctx, (void)ret_netns, (void)ret_resolv;
	return sw_fail(err, SW_EUNSUPP, "no network");
}

static void build_on_event(void *ctx, const struct bld_event *e)
{
	struct world *w = ctx;

	w->n_cached += e->kind == BLD_EV_CACHED;
	w->n_done += e->kind == BLD_EV_DONE;
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);
	sw_autofree char *store = NULL, *pool = NULL;

	*state = w;
	strcpy(w->dir, "/tmp/test_build.XXXXXX");
	if (mkdtemp(w->dir) == NULL)
		return -1;
	store = sw_asprintf("%s/store", w->dir);
	pool = sw_asprintf("%s/pool", store);
	if (img_store_open(store, &w->store, &w->err) != 0)
		return -1;
	w->context = bld_context_new(pool);
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;
	sw_autofree char *secrets = sw_asprintf("%s/run/secrets", w->dir);

	img_image_free(w->image);
	bld_context_free(w->context);
	img_store_close(w->store);
	(void)umount2(secrets, MNT_DETACH); /* a tmpfs that is kept for the next build */
	assert_int_equal(sw_remove_tree(w->dir, &w->err), 0);
	free(w);
	return 0;
}

/* ---- contexts and builds ---- */

static void add_file(struct world *w, const char *path, mode_t mode, const char *text)
{
	char hex[SW_SHA256_HEX_SIZE] = "";
	bool is_file = S_ISREG(mode);

	if (is_file)
		sw_sha256_hex(text, strlen(text), hex);
	assert_int_equal(bld_context_add(w->context, path, mode, is_file ? strlen(text) : 0, 0, hex,
					 S_ISLNK(mode) ? text : "", &w->err),
			 0);
}

/* `texts` holds the contents of the files, in the order in which they were added. */
static void finish_context(struct world *w, const char *const *texts)
{
	sw_autofree uint32_t *missing = NULL;
	uint64_t bytes;
	size_t n;

	assert_int_equal(bld_context_seal(w->context, &w->err), 0);
	n = bld_context_find_missing(w->context, &missing, &bytes);
	for (size_t i = 0; i < n; i++)
		assert_int_equal(bld_context_put(w->context, missing[i], texts[missing[i]],
						 strlen(texts[missing[i]]), true, &w->err),
				 0);
}

static int build(struct world *w, const char *dockerfile)
{
	sw_autofree char *run = sw_asprintf("%s/run", w->dir), *cache = sw_asprintf("%s/c", w->dir);
	sw_autofree char *id = NULL;
	const struct bld_host host = {.store = w->store,
				      .run_dir = run,
				      .cache_dir = cache,
				      .runtime = "/bin/false",
				      .shim = "/bin/false",
				      .cgroup_parent = "none",
				      .get_image = stub_find_image,
				      .get_network = stub_network,
				      .on_event = build_on_event,
				      .ctx = w,
				      .cancel = &w->cancel};
	const struct bld_options options = {.file_name = "Dockerfile",
					    .text = dockerfile,
					    .text_len = strlen(dockerfile),
					    .target = "",
					    .context = w->context,
					    .network = "",
					    .platform = ""};
	int rc;

	w->n_cached = w->n_done = 0;
	img_image_free(w->image);
	w->image = NULL;
	rc = bld_build(&host, &options, &id, &w->err);
	if (rc != 0)
		fprintf(stderr, "%s\n", w->err.msg);
	return rc == 0 ? img_store_get(w->store, id, &w->image, &w->err) : rc;
}

/* Looks up a file in the image, in the topmost layer that has it. */
static bool find_in_image(const struct world *w, const char *path, struct stat *ret)
{
	for (size_t i = sw_strv_len(w->image->layer_dirs); i-- > 0;) {
		sw_autofree char *full_path = sw_asprintf("%s%s", w->image->layer_dirs[i], path);

		if (lstat(full_path, ret) == 0)
			return true;
	}
	return false;
}

static void add_two_files(struct world *w)
{
	static const char *const texts[] = {"one", "", "two"};

	add_file(w, "a", S_IFREG | 0640, texts[0]);
	add_file(w, "d", S_IFDIR | 0755, NULL);
	add_file(w, "d/b", S_IFREG | 0755, texts[2]);
	finish_context(w, texts);
}

/* ---- tests ---- */

static void copied_files_get_the_requested_owner_and_mode(void **state)
{
	struct world *w = *state;
	struct stat st;

	if (geteuid() != 0)
		skip();
	add_two_files(w);
	assert_int_equal(build(w, "FROM scratch\nCOPY a /x/\nCOPY --chown=5:6 --chmod=600 d /y\n"),
			 0);
	assert_true(find_in_image(w, "/x/a", &st));
	assert_int_equal(st.st_uid, 0);
	assert_int_equal(st.st_mode, S_IFREG | 0640);
	assert_int_equal(st.st_size, 3);
	assert_true(find_in_image(w, "/y/b", &st));
	assert_int_equal(st.st_uid, 5);
	assert_int_equal(st.st_gid, 6);
	assert_int_equal(st.st_mode & 07777, 0600);
	assert_false(find_in_image(w, "/a", &st));
}

/* Everything in an instruction that affects its layer is part of the cache key. */
static void only_an_identical_step_is_cached(void **state)
{
	static const char *const others[] = {
		"COPY --chown=5:7 a /x/",           "COPY --chmod=600 --chown=5:6 a /x/",
		"COPY --chown=5:6 a /z/",           "COPY --chown=5:6 d /x/",
		"COPY --chown=5:6 --parents a /x/", "ADD --chown=5:6 a /x/",
		"COPY --chown=5:6 <<a /x/\none\na",
	};
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	add_two_files(w);
	assert_int_equal(build(w, "FROM scratch\nCOPY --chown=5:6 a /x/\n"), 0);
	assert_int_equal(w->n_cached, 0);
	assert_int_equal(build(w, "FROM scratch\nCOPY --chown=5:6 a /x/\n"), 0);
	assert_int_equal(w->n_cached, 1);
	for (size_t i = 0; i < SW_COUNT(others); i++) {
		sw_autofree char *text = sw_asprintf("FROM scratch\n%s\n", others[i]);

		assert_int_equal(build(w, text), 0);
		assert_int_equal(w->n_cached, 0);
	}
}

static void a_stage_copies_files_from_another(void **state)
{
	struct world *w = *state;
	struct stat st;

	if (geteuid() != 0)
		skip();
	add_two_files(w);
	assert_int_equal(build(w, "FROM scratch AS one\nCOPY --chown=5:6 . /all\n"
				  "FROM scratch\nWORKDIR /w\nCOPY --from=one /all/d/b c\n"),
			 0);
	assert_true(find_in_image(w, "/w/c", &st));
	assert_int_equal(st.st_size, 3);
	assert_int_equal(st.st_mode & 07777, 0755);
	assert_false(find_in_image(w, "/all", &st));
	assert_int_equal(build(w, "FROM scratch\nCOPY nowhere /x\n"), SW_ENOTFOUND);
	assert_int_equal(w->err.code, SW_ENOTFOUND);
}

static void only_add_unpacks_archives(void **state)
{
	static const char *const commands[] = {"tar c -C /etc passwd", "tar cz -C /etc passwd"};
	static char data[2][1 << 20];
	struct world *w = *state;
	sw_autofree uint32_t *missing = NULL;
	size_t sizes[2];
	uint64_t bytes;
	struct stat st;

	if (geteuid() != 0)
		skip();
	for (size_t i = 0; i < 2; i++) {
		FILE *tar = popen(commands[i], "r");
		char hex[SW_SHA256_HEX_SIZE];

		sizes[i] = fread(data[i], 1, sizeof data[i], tar);
		assert_int_equal(pclose(tar), 0);
		assert_int_equal(bld_context_add(w->context, i == 0 ? "tar" : "tgz", S_IFREG | 0644,
						 sizes[i], 0, sw_sha256_hex(data[i], sizes[i], hex),
						 "", &w->err),
				 0);
	}
	assert_int_equal(bld_context_seal(w->context, &w->err), 0);
	assert_int_equal(bld_context_find_missing(w->context, &missing, &bytes), 2);
	for (uint32_t i = 0; i < 2; i++)
		assert_int_equal(bld_context_put(w->context, i, data[i], sizes[i], true, &w->err),
				 0);
	assert_int_equal(build(w, "FROM scratch\nADD tar /a/\nADD tgz /b/\nCOPY tar /c/\nADD "
				  "--unpack=false tar /d/\n"),
			 0);
	assert_true(find_in_image(w, "/a/passwd", &st) && find_in_image(w, "/b/passwd", &st));
	assert_true(find_in_image(w, "/c/tar", &st) && find_in_image(w, "/d/tar", &st));
	assert_false(find_in_image(w, "/a/tar", &st));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(copied_files_get_the_requested_owner_and_mode,
						setup, teardown),
		cmocka_unit_test_setup_teardown(only_an_identical_step_is_cached, setup, teardown),
		cmocka_unit_test_setup_teardown(a_stage_copies_files_from_another, setup, teardown),
		cmocka_unit_test_setup_teardown(only_add_unpacks_archives, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
