// links: image
/* Resuming the download of a layer. The registry is simulated. */
#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/pack.h"
#include "runtime/image/pull_internal.h"
#include "runtime/image/store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { NOISE_SIZE = 4 << 20, LAYER_MAX = NOISE_SIZE + (1 << 20), PART_SIZE = 2 << 20 };

static struct {
	char top[64];
	struct sw_buf layer;
	struct img_pack_result packed;
	struct img_puller puller;
	unsigned calls;
	int64_t from; /* offset of the last call */
} world;

/* ---- the registry ---- */

int img_registry_blob(struct img_registry *r, const char *digest, int64_t from, int64_t size,
		      img_sink sink, void *ctx, struct sw_error *err)
{
	(void)r;
	assert_string_equal(digest, world.packed.diff_id);
	assert_int_equal(size, world.layer.len);
	world.calls++;
	world.from = from;
	return sink(ctx, world.layer.data + from, world.layer.len - (size_t)from, err);
}

int64_t img_registry_retry_after(const struct img_registry *r)
{
	(void)r;
	return 0;
}

void img_location_fini(struct img_location *location)
{
	(void)location;
}

/* ---- the tests ---- */

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

static int setup(void **state)
{
	sw_autofree char *dir = NULL, *path = NULL, *store = NULL, *noise = sw_alloc(NOISE_SIZE);
	struct sw_error err;
	uint32_t x = 1;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: layers need root\n");
		exit(77);
	}
	memset(&world, 0, sizeof world);
	strcpy(world.top, "/tmp/test_pull_layer.XXXXXX");
	if (mkdtemp(world.top) == NULL)
		return -1;
	dir = sw_asprintf("%s/files", world.top);
	path = sw_asprintf("%s/noise", dir);
	store = sw_asprintf("%s/store", world.top);
	for (size_t i = 0; i < NOISE_SIZE; i++)
		noise[i] = (char)((x = x * 1664525u + 1013904223u) >> 24);
	world.layer = (struct sw_buf)SW_BUF_INIT(LAYER_MAX);
	if (mkdir(dir, 0755) != 0 || sw_write_file_fast(path, noise, NOISE_SIZE, 0644, &err) != 0 ||
	    img_pack(dir, 0, NULL, buf_sink, &world.layer, &world.packed, &err) != 0)
		return -1;
	return img_store_open(store, &world.puller.store, &err);
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	img_store_close(world.puller.store);
	sw_buf_fini(&world.layer);
	return sw_remove_tree(world.top, &err);
}

/*
 * Pulls the layer with its first bytes already on disk. If `corrupt_at` is not 0, the byte at that
 * offset is damaged.
 */
static void pull_with_part(size_t corrupt_at)
{
	sw_autofree char *dir = sw_asprintf("%s/part", img_store_dir(world.puller.store));
	sw_autofree char *path = sw_asprintf("%s/%s", dir, strchr(world.packed.diff_id, ':') + 1);
	sw_autofree char *part = sw_memdup(world.layer.data, PART_SIZE);
	char *diff_ids[] = {world.packed.diff_id, NULL};
	struct img_desc layer = {.digest = world.packed.diff_id, .size = (int64_t)world.layer.len};
	struct img_pull pull = {.puller = &world.puller};
	struct sw_error err;

	if (corrupt_at != 0)
		part[corrupt_at] ^= 1;
	assert_int_equal(sw_mkdir_p(dir, 0700, &err), 0);
	assert_int_equal(sw_write_file_fast(path, part, PART_SIZE, 0600, &err), 0);
	pull.manifest.layers = &layer;
	pull.config.diff_ids = diff_ids;
	pthread_mutex_init(&pull.lock, NULL);
	if (img_pull_layer(&pull, (struct img_registry *)&world, 0, &err) != 0)
		fail_msg("%s", err.msg);
	pthread_mutex_destroy(&pull.lock);
	assert_true(img_store_has_layer(world.puller.store, world.packed.diff_id));
	assert_false(sw_path_exists(path));
}

static void only_the_missing_part_is_requested(void **state)
{
	(void)state;
	pull_with_part(0);
	assert_int_equal(world.calls, 1);
	assert_int_equal(world.from, PART_SIZE);
}

static void a_damaged_part_is_requested_again(void **state)
{
	(void)state;
	pull_with_part(PART_SIZE / 2);
	assert_int_equal(world.calls, 2);
	assert_int_equal(world.from, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(only_the_missing_part_is_requested, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_damaged_part_is_requested_again, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
