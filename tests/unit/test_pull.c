// links: image
// with: lib/registry.c
/*
 * Pulling a layer from nodes that disconnect, send wrong data, or both. The nodes are functions
 * that follow a script and count what they send.
 */
#include "base/buf.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/pack.h"
#include "runtime/image/pull.h"
#include "tests/lib/registry.h"

#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define NAME "localhost:1/team/app:1" /* nothing listens there */
enum { NOISE = 4 << 20, LAYER_MAX = NOISE + (1 << 20), NODES = 3 };

static struct {
	char top[64];
	struct sw_buf layer;
	struct img_pack_result packed;
	char *config;
	bool from_registry;    /* the image came from a registry, not from a build */
	bool forged;           /* nodes send another configuration */
	char *name, *manifest; /* if NULL, NAME is pulled without a digest */
	struct img_store *store;
	/* the nodes */
	struct node {
		unsigned good_calls; /* this many calls succeed first */
		unsigned cuts;       /* this many calls break off */
		int64_t cut_after;   /* the number of bytes sent before a call breaks off */
		int64_t wrong_at;    /* the position of a corrupted byte, or 0 for none */
		bool stalls;         /* it stops sending instead of breaking off */
		/* it reports that it is shutting down instead of breaking off */
		bool stops;
		unsigned calls;
		int64_t sent;
	} node[NODES];
	size_t n;
	atomic_bool stalled;
	struct sw_buf blamed;
} w;

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

static void make_layer(void)
{
	sw_autofree char *dir = sw_asprintf("%s/files", w.top);
	sw_autofree char *path = sw_asprintf("%s/noise", dir), *noise = sw_alloc(NOISE);
	struct sw_error err;
	uint32_t x = 1;

	for (size_t i = 0; i < NOISE; i++)
		noise[i] = (char)((x = x * 1664525u + 1013904223u) >> 24);
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(sw_write_file_fast(path, noise, NOISE, 0644, &err), 0);
	w.layer = (struct sw_buf)SW_BUF_INIT(LAYER_MAX);
	assert_int_equal(img_pack(dir, 0, NULL, buf_sink, &w.layer, &w.packed, &err), 0);
	w.config = sw_asprintf("{\"architecture\":\"amd64\",\"os\":\"linux\",\"rootfs\":{\"type\":"
			       "\"layers\",\"diff_ids\":[\"%s\"]}}",
			       w.packed.diff_id);
}

static int setup(void **state)
{
	sw_autofree char *dir = NULL;
	struct sw_error err;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: layers need root\n");
		exit(77);
	}
	memset(&w, 0, sizeof w);
	snprintf(w.top, sizeof w.top, "/tmp/test_pull.XXXXXX");
	if (mkdtemp(w.top) == NULL)
		return -1;
	make_layer();
	w.blamed = (struct sw_buf)SW_BUF_INIT(1000);
	dir = sw_asprintf("%s/store", w.top);
	return img_store_open(dir, &w.store, &err);
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	img_store_close(w.store);
	sw_buf_fini(&w.layer);
	sw_buf_fini(&w.blamed);
	free(w.config);
	free(w.name);
	free(w.manifest);
	return sw_remove_tree(w.top, &err);
}

/* ---- the nodes ---- */

static int fake_find(void *ctx, const char *name, const atomic_bool *cancel,
		     struct img_location *ret, struct sw_error *err)
{
	char hex[SW_SHA256_HEX];

	(void)ctx, (void)name, (void)cancel, (void)err;
	*ret = (struct img_location){.local = !w.from_registry};
	ret->id = sw_asprintf("sha256:%s", sw_sha256_hex(w.config, strlen(w.config), hex));
	for (size_t i = 0; i < w.n; i++) {
		char peer[] = {(char)('a' + i), 0};

		ret->peers = sw_strv_add(ret->peers, peer);
	}
	return 0;
}

static int fake_documents(void *ctx, const char *peer, const char *id, const atomic_bool *cancel,
			  char **ret_config, size_t *ret_config_n, char **ret_manifest,
			  size_t *ret_manifest_n, struct sw_error *err)
{
	(void)ctx, (void)peer, (void)id, (void)cancel, (void)err;
	*ret_config = sw_asprintf("%s%s", w.config, w.forged ? " " : "");
	*ret_config_n = strlen(*ret_config);
	*ret_manifest = sw_strdup(w.manifest);
	*ret_manifest_n = w.manifest != NULL ? strlen(w.manifest) : 0;
	return 0;
}

/* Sends the bytes from offset `from` up to offset `to`. */
static int send_range(struct node *n, int64_t from, int64_t to, img_sink sink, void *ctx,
		      struct sw_error *err)
{
	enum { PIECE = 100000 };
	int rc = 0;

	for (int64_t at = from, k; rc == 0 && at < to; at += k) {
		sw_autofree char *piece = sw_alloc(PIECE);

		k = to - at < PIECE ? to - at : PIECE;
		memcpy(piece, w.layer.data + at, (size_t)k);
		if (n->wrong_at >= at && n->wrong_at < at + k && n->wrong_at != 0)
			piece[n->wrong_at - at] ^= 1;
		rc = sink(ctx, piece, (size_t)k, err);
		n->sent += k;
	}
	return rc;
}

static int fake_layer(void *ctx, const char *peer, const char *diff_id, int64_t from,
		      const atomic_bool *cancel, img_sink sink, void *sink_ctx,
		      struct sw_error *err)
{
	struct node *n = &w.node[*peer - 'a'];
	int64_t size = (int64_t)w.layer.len;
	bool cut = n->calls >= n->good_calls && n->calls < n->good_calls + n->cuts;
	int rc = send_range(n, from, cut && from + n->cut_after < size ? from + n->cut_after : size,
			    sink, sink_ctx, err);

	(void)ctx, (void)diff_id;
	n->calls++;
	if (rc < 0 || !cut)
		return rc;
	atomic_store(&w.stalled, n->stalls);
	while (n->stalls && !atomic_load(cancel))
		(void)poll(NULL, 0, 1);
	return n->stalls || n->stops ? sw_fail(err, SW_ECANCELED, "cancelled")
				     : sw_fail(err, SW_EUNAVAIL, "the connection was lost");
}

static void on_corrupt_layer(void *ctx, const char *peer, const char *diff_id,
			     const struct sw_error *err)
{
	(void)ctx;
	assert_string_equal(diff_id, w.packed.diff_id);
	assert_int_not_equal(err->code, 0);
	sw_buf_adds(&w.blamed, peer != NULL ? peer : "?");
}

/* ---- the pull ---- */

struct pull_state {
	uv_loop_t loop;
	struct img_puller *puller;
	struct sw_error err;
	uv_timer_t poll_timer; /* closes the puller when a node stalls */
	bool closing;
};

static void on_closed(void *ctx)
{
	(void)ctx;
}

static void begin_close(struct pull_state *ps)
{
	if (ps->closing)
		return;
	ps->closing = true;
	uv_close((uv_handle_t *)&ps->poll_timer, NULL);
	img_puller_close(ps->puller, on_closed, ps);
}

static void on_poll(uv_timer_t *t)
{
	struct pull_state *ps = t->data;
	unsigned done, total;

	if (!atomic_load(&w.stalled))
		return;
	assert_false(img_pull_progress(ps->puller, NULL, &done, &total));
	assert_true(img_pull_progress(ps->puller, ps, &done, &total) && done == 0 && total == 1);
	begin_close(ps);
}

static void on_pulled(struct img_pull *p, const char *id, const struct sw_error *err, void *ctx)
{
	struct pull_state *ps = ctx;

	(void)p, (void)id;
	if (err != NULL)
		ps->err = *err;
	begin_close(ps);
}

/* Runs a pull. If a node stalls, the puller is closed, as when an agent is stopped. */
static struct sw_error pull(void)
{
	const struct img_peers peers = {fake_find, fake_documents, fake_layer, on_corrupt_layer,
					NULL};
	const struct img_puller_options o = {.peers = &peers};
	struct pull_state ps = {0};
	struct sw_error err;

	atomic_store(&w.stalled, false);
	assert_int_equal(uv_loop_init(&ps.loop), 0);
	ps.puller = img_puller_new(&ps.loop, w.store, &o);
	uv_timer_init(&ps.loop, &ps.poll_timer);
	ps.poll_timer.data = &ps;
	uv_timer_start(&ps.poll_timer, on_poll, 1, 1);
	assert_int_equal(img_pull(ps.puller, w.name != NULL ? w.name : NAME, REGISTRY_AUTH,
				  on_pulled, &ps, &err),
			 0);
	uv_run(&ps.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&ps.loop), 0);
	return ps.err;
}

/* ---- concurrent pulls ---- */

struct shared_pulls {
	struct pull_state state;
	struct img_pull *pull[4];
	size_t n;
};

static void on_one_pulled(struct img_pull *p, const char *id, const struct sw_error *err, void *ctx)
{
	struct shared_pulls *shared = ctx;

	(void)id;
	assert_non_null(err);
	shared->pull[shared->n++] = p;
	if (shared->n == SW_COUNT(shared->pull))
		begin_close(&shared->state);
}

/* Nobody gets a private image through another user's credentials. */
static void only_pulls_with_the_same_credentials_are_shared(void **state)
{
	static const char *const auth[] = {NULL, "YTpi", "YTpi", "Yzpk"};
	const struct img_puller_options o = {0};
	struct shared_pulls shared = {0};
	struct sw_error err;
	size_t boundaries = 0;

	(void)state;
	assert_int_equal(uv_loop_init(&shared.state.loop), 0);
	uv_timer_init(&shared.state.loop, &shared.state.poll_timer);
	shared.state.puller = img_puller_new(&shared.state.loop, w.store, &o);
	for (size_t i = 0; i < SW_COUNT(auth); i++)
		assert_int_equal(
			img_pull(shared.state.puller, NAME, auth[i], on_one_pulled, &shared, &err),
			0);
	uv_run(&shared.state.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&shared.state.loop), 0);
	for (size_t i = 1; i < shared.n; i++)
		/* The callbacks of a shared pull run one after another. */
		boundaries += shared.pull[i] != shared.pull[i - 1];
	assert_int_equal(boundaries, 2);
}

static int64_t bytes_sent(void)
{
	int64_t all = 0;

	for (size_t i = 0; i < NODES; i++)
		all += w.node[i].sent;
	return all;
}

static bool has_parts(void)
{
	sw_autofree char *part = sw_asprintf("%s/part/%s", img_store_dir(w.store),
					     strchr(w.packed.diff_id, ':') + 1);

	return sw_path_exists(part);
}

static void expect_stored(const char *blamed)
{
	struct sw_error err;

	assert_true(img_store_has_layer(w.store, w.packed.diff_id));
	assert_string_equal(sw_buf_str(&w.blamed), blamed);
	assert_false(has_parts());
	sw_buf_reset(&w.layer);
	assert_int_equal(
		img_store_export_layer(w.store, w.packed.diff_id, buf_sink, &w.layer, &err), 0);
}

static void another_node_continues_a_broken_download(void **state)
{
	(void)state;
	w.n = 3;
	w.node[0] = (struct node){.cuts = 9, .cut_after = 1000000};
	w.node[1] = (struct node){.cuts = 9, .cut_after = 2000000, .stops = true};
	assert_string_equal(pull().msg, "");
	assert_int_equal(bytes_sent(), w.packed.size);
	assert_int_equal(w.node[1].sent, 2000000);
	expect_stored("");
}

static void a_node_that_returns_continues_its_download(void **state)
{
	(void)state;
	w.n = 1;
	w.node[0] = (struct node){.cuts = 3, .cut_after = 1000000};
	assert_string_equal(pull().msg, "");
	assert_int_equal(bytes_sent(), w.packed.size);
	assert_int_equal(w.node[0].calls, 4);
	expect_stored("");
}

static void a_restarted_agent_continues_a_download(void **state)
{
	(void)state;
	w.n = 1;
	w.node[0] = (struct node){.cuts = 1, .cut_after = 3000000, .stalls = true};
	assert_int_equal(pull().code, SW_ECANCELED);
	assert_true(has_parts());
	assert_string_equal(pull().msg, "");
	assert_int_equal(bytes_sent(), w.packed.size);
	expect_stored("");
}

static void a_lost_node_is_abandoned(void **state)
{
	(void)state;
	w.n = 1;
	w.node[0] = (struct node){.cuts = 1000, .cut_after = 0};
	assert_non_null(strstr(pull().msg, "the connection was lost"));
	assert_in_range(w.node[0].calls, 2, 9);
	assert_int_equal(bytes_sent(), 0);
}

static void a_corrupt_layer_is_fetched_again_from_another_node(void **state)
{
	(void)state;
	w.n = 2;
	w.node[0] = (struct node){.wrong_at = 2000000};
	assert_string_equal(pull().msg, "");
	assert_int_equal(w.node[0].calls, 1);
	expect_stored("a");
}

static void a_corrupt_part_is_fetched_again_from_another_node(void **state)
{
	(void)state;
	w.n = 2;
	w.node[0] = (struct node){.cuts = 9, .cut_after = 3000000, .wrong_at = 2000000};
	assert_string_equal(pull().msg, "");
	assert_int_equal(w.node[0].calls, 1);
	assert_int_equal(w.node[1].calls, 2);
	assert_int_equal(w.node[1].sent, 2 * (int64_t)w.packed.size - 3000000);
	expect_stored("a");
}

static void the_sender_of_a_corrupt_part_is_still_blamed_after_a_retry(void **state)
{
	(void)state;
	w.n = 2;
	w.node[0] = (struct node){.cuts = 1, .cut_after = 3000000, .wrong_at = 2000000};
	w.node[1] = (struct node){.good_calls = 1, .cuts = 1, .cut_after = 2500000};
	assert_string_equal(pull().msg, "");
	/* The second node resumes the download, then starts over and is cut off. */
	assert_int_equal(w.node[1].calls, 2);
	assert_int_equal(w.node[0].calls, 2); /* the first node completes the download */
	expect_stored("a");
}

static void a_saved_part_may_be_corrupt(void **state)
{
	(void)state;
	w.n = 1;
	w.node[0] =
		(struct node){.cuts = 1, .cut_after = 3000000, .wrong_at = 2000000, .stalls = true};
	assert_int_equal(pull().code, SW_ECANCELED);
	w.node[0].wrong_at = 0;
	assert_string_equal(pull().msg, "");
	expect_stored("?");
}

/* Creates a manifest that refers to this configuration, and pins the image name to its digest. */
static void pin(const char *config_digest)
{
	char hex[SW_SHA256_HEX];

	free(w.name);
	free(w.manifest);
	w.manifest =
		sw_asprintf("{\"schemaVersion\":2,\"config\":{\"mediaType\":\"application/"
			    "vnd.oci.image.config.v1+json\",\"digest\":\"sha256:%s\",\"size\":1},"
			    "\"layers\":[{\"mediaType\":\"application/"
			    "vnd.oci.image.layer.v1.tar\",\"digest\":\"sha256:%s\",\"size\":1}]}",
			    config_digest, config_digest);
	w.name = sw_asprintf("localhost:1/team/app@sha256:%s",
			     sw_sha256_hex(w.manifest, strlen(w.manifest), hex));
}

/*
 * A node sends the pinned manifest with another configuration. Accepting it would run the wrong
 * image.
 */
static void a_manifest_must_match_its_configuration(void **state)
{
	char hex[SW_SHA256_HEX];

	(void)state;
	w.n = 1;
	pin(sw_sha256_hex("another", 7, hex));
	assert_int_not_equal(pull().code, 0);
	assert_false(img_store_has_layer(w.store, w.packed.diff_id));
	pin(sw_sha256_hex(w.config, strlen(w.config), hex));
	assert_string_equal(pull().msg, "");
	expect_stored("");
}

static void a_layer_that_is_corrupt_on_every_node_is_reported(void **state)
{
	struct sw_error err;

	(void)state;
	w.n = 2;
	w.node[0] = (struct node){.cuts = 1, .cut_after = 1000000, .wrong_at = 2000000};
	w.node[1] = (struct node){.wrong_at = 3000000};
	err = pull();
	assert_int_equal(err.code, SW_ECORRUPT);
	assert_non_null(strstr(err.msg, w.packed.diff_id));
	assert_false(img_store_has_layer(w.store, w.packed.diff_id));
	assert_false(has_parts());
}

static void documents_from_a_node_must_match_their_digests(void **state)
{
	char hex[SW_SHA256_HEX];
	struct img_image *image;

	(void)state;
	w.n = 1;
	w.forged = true;
	assert_int_not_equal(pull().code, 0);
	w.forged = false;
	pin(sw_sha256_hex(w.config, strlen(w.config), hex));
	strstr(w.manifest, ":1}")[1] = '2';
	assert_int_not_equal(pull().code, 0);
	free(take_ptr(&w.name));
	free(take_ptr(&w.manifest));
	assert_int_equal(pull().code, 0);
	assert_int_equal(img_store_get(w.store, NAME, &image, NULL), 0);
	assert_true(image->local);
	img_image_free(image);
}

static void a_tag_is_looked_up_in_its_registry_first_unless_built_here(void **state)
{
	(void)state;
	w.n = 1;
	w.name = sw_asprintf("%s/team/app:1", registry_start());
	assert_int_equal(pull().code, 0);
	assert_int_equal(registry_count("GET", "/manifests/"), 0);
	w.from_registry = true;
	/* The registry does not have the image, so the other node's copy is used. */
	assert_int_equal(pull().code, 0);
	assert_int_not_equal(registry_count("GET", "/manifests/"), 0);
	registry_stop();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
		T(only_pulls_with_the_same_credentials_are_shared),
		T(another_node_continues_a_broken_download),
		T(a_node_that_returns_continues_its_download),
		T(a_restarted_agent_continues_a_download),
		T(a_lost_node_is_abandoned),
		T(a_corrupt_layer_is_fetched_again_from_another_node),
		T(a_corrupt_part_is_fetched_again_from_another_node),
		T(the_sender_of_a_corrupt_part_is_still_blamed_after_a_retry),
		T(a_saved_part_may_be_corrupt),
		T(a_manifest_must_match_its_configuration),
		T(a_layer_that_is_corrupt_on_every_node_is_reported),
		T(documents_from_a_node_must_match_their_digests),
		T(a_tag_is_looked_up_in_its_registry_first_unless_built_here),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
