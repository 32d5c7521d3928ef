// links: image
// with: lib/registry.c
/*
 * Tests pulling an image from other nodes (peers), which may disconnect or send corrupt data. The
 * nodes are fakes that count the bytes they send. Each test specifies how the nodes fail. A "part
 * file" holds a partly downloaded layer on disk.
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
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#define IMAGE_NAME "localhost:1/team/app:1" /* nothing listens on that port */
/* The image's only layer holds one file of FILE_SIZE random bytes. */
enum { FILE_SIZE = 4 << 20, MAX_LAYER_SIZE = FILE_SIZE + (1 << 20), MAX_NODES = 3 };

static struct {
	char tmp_dir[64];
	struct sw_buf layer;
	struct img_pack_result packed;
	char *config;
	bool from_registry;          /* the image came from a registry, not from a build */
	bool all_nodes_forge_config; /* every node sends a forged configuration */
	char *image_name;            /* NULL means IMAGE_NAME */
	char *manifest;              /* may be NULL */
	char *index;                 /* may be NULL */
	const char *inner_index;     /* may be NULL */
	uint64_t image_size;         /* as the managers know it */
	const char *forging_node;    /* if set, only this node forges the configuration */
	struct img_store *store;
	/* The nodes are named "a", "b" and "c". */
	struct node {
		unsigned n_good_calls;    /* this many calls succeed first */
		unsigned n_failing_calls; /* then this many calls fail */
		int64_t fail_after_bytes; /* how much a failing call sends */
		int64_t corrupt_offset;   /* the offset of a corrupt byte, or 0 for none */
		bool stalls;              /* a failing call hangs instead of disconnecting */
		/* a failing call reports a shutdown instead of disconnecting */
		bool shuts_down;
		unsigned n_calls;
		int64_t bytes_sent;
	} nodes[MAX_NODES];
	size_t n_nodes;
	atomic_bool stalled; /* a node's call is hanging */
	/*
	 * The nodes that the puller has blamed for corrupt data. "?" stands for an unknown sender.
	 */
	struct sw_buf blamed_nodes;
} fixture;

static int append_to_buf(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	return sw_buf_add(ctx, p, n) ? 0 : sw_fail(err, SW_ETOOBIG, "too large");
}

static void make_layer(void)
{
	sw_autofree char *dir = sw_asprintf("%s/files", fixture.tmp_dir);
	sw_autofree char *path = sw_asprintf("%s/noise", dir), *random_bytes = sw_alloc(FILE_SIZE);
	struct sw_error err;
	uint32_t seed = 1;

	for (size_t i = 0; i < FILE_SIZE; i++)
		random_bytes[i] = (char)((seed = seed * 1664525u + 1013904223u) >> 24);
	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(sw_write_file_nosync(path, random_bytes, FILE_SIZE, 0644, &err), 0);
	fixture.layer = (struct sw_buf)SW_BUF_INIT(MAX_LAYER_SIZE);
	assert_int_equal(
		img_pack(dir, 0, NULL, append_to_buf, &fixture.layer, &fixture.packed, &err), 0);
	fixture.config =
		sw_asprintf("{\"architecture\":\"amd64\",\"os\":\"linux\",\"rootfs\":{\"type\":"
			    "\"layers\",\"diff_ids\":[\"%s\"]}}",
			    fixture.packed.diff_id);
}

static int setup(void **state)
{
	sw_autofree char *dir = NULL;
	struct sw_error err;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: only root can store layers\n");
		exit(77);
	}
	memset(&fixture, 0, sizeof fixture);
	snprintf(fixture.tmp_dir, sizeof fixture.tmp_dir, "/tmp/test_pull.XXXXXX");
	if (mkdtemp(fixture.tmp_dir) == NULL)
		return -1;
	make_layer();
	fixture.blamed_nodes = (struct sw_buf)SW_BUF_INIT(1000);
	dir = sw_asprintf("%s/store", fixture.tmp_dir);
	return img_store_open(dir, &fixture.store, &err);
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	img_store_close(fixture.store);
	sw_buf_fini(&fixture.layer);
	sw_buf_fini(&fixture.blamed_nodes);
	free(fixture.config);
	free(fixture.image_name);
	free(fixture.manifest);
	free(fixture.index);
	return sw_remove_tree(fixture.tmp_dir, &err);
}

/* ---- the nodes ---- */

static int fake_find_image(void *ctx, const char *name, const atomic_bool *cancel,
			   struct img_location *ret, struct sw_error *err)
{
	char hex[SW_SHA256_HEX_SIZE];

	(void)ctx, (void)name, (void)cancel, (void)err;
	*ret = (struct img_location){.built_or_loaded = !fixture.from_registry,
				     .size = fixture.image_size};
	ret->id = sw_asprintf("sha256:%s",
			      sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	for (size_t i = 0; i < fixture.n_nodes; i++) {
		char peer[] = {(char)('a' + i), 0};

		ret->peers = sw_strv_add(ret->peers, peer);
	}
	return 0;
}

static int fake_get_documents(void *ctx, const char *peer, const char *id, const char *digest,
			      const atomic_bool *cancel, struct img_documents *ret,
			      struct sw_error *err)
{
	bool forged = fixture.all_nodes_forge_config ||
		      (fixture.forging_node != NULL && sw_streq(peer, fixture.forging_node));

	(void)ctx, (void)id, (void)digest, (void)cancel, (void)err;
	ret->config = sw_asprintf("%s%s", fixture.config, forged ? " " : "");
	ret->config_len = strlen(ret->config);
	ret->manifest = sw_strdup(fixture.manifest);
	ret->manifest_len = fixture.manifest != NULL ? strlen(fixture.manifest) : 0;
	ret->index = sw_strdup(fixture.index);
	ret->index_len = fixture.index != NULL ? strlen(fixture.index) : 0;
	if (fixture.inner_index != NULL)
		img_documents_add_index(ret, fixture.inner_index, strlen(fixture.inner_index));
	return 0;
}

/* Sends the bytes from offset `from` up to offset `to`. */
static int send_range(struct node *node, int64_t from, int64_t to, img_sink sink, void *ctx,
		      struct sw_error *err)
{
	enum { PIECE_SIZE = 100000 };
	int rc = 0;

	for (int64_t offset = from, length; rc == 0 && offset < to; offset += length) {
		sw_autofree char *piece = sw_alloc(PIECE_SIZE);

		length = to - offset < PIECE_SIZE ? to - offset : PIECE_SIZE;
		memcpy(piece, fixture.layer.data + offset, (size_t)length);
		if (node->corrupt_offset >= offset && node->corrupt_offset < offset + length &&
		    node->corrupt_offset != 0)
			piece[node->corrupt_offset - offset] ^= 1;
		rc = sink(ctx, piece, (size_t)length, err);
		node->bytes_sent += length;
	}
	return rc;
}

static int fake_get_layer(void *ctx, const char *peer, struct img_layer_request *request,
			  const atomic_bool *cancel, img_sink sink, void *sink_ctx,
			  struct sw_error *err)
{
	struct node *node = &fixture.nodes[*peer - 'a'];
	int64_t from = request->offset;
	int64_t size = (int64_t)fixture.layer.len;
	bool fails;
	int rc;

	(void)ctx;
	if (!sw_streq(request->diff_id,
		      fixture.packed.diff_id)) { /* any other layer never arrives */
		while (!atomic_load(cancel))
			(void)poll(NULL, 0, 1);
		return sw_fail(err, SW_ECANCELED, "canceled");
	}
	fails = node->n_calls >= node->n_good_calls &&
		node->n_calls < node->n_good_calls + node->n_failing_calls;
	rc = send_range(node, from,
			fails && from + node->fail_after_bytes < size
				? from + node->fail_after_bytes
				: size,
			sink, sink_ctx, err);
	node->n_calls++;
	if (rc < 0 || !fails)
		return rc;
	atomic_store(&fixture.stalled, node->stalls);
	while (node->stalls && !atomic_load(cancel))
		(void)poll(NULL, 0, 1);
	return node->stalls || node->shuts_down
		       ? sw_fail(err, SW_ECANCELED, "canceled")
		       : sw_fail(err, SW_EUNAVAIL, "the connection was lost");
}

static void peers_on_corrupt_layer(void *ctx, const char *peer, const char *diff_id,
				   const struct sw_error *err)
{
	(void)ctx;
	assert_string_equal(diff_id, fixture.packed.diff_id);
	assert_int_not_equal(err->code, 0);
	sw_buf_add_str(&fixture.blamed_nodes, peer != NULL ? peer : "?");
}

/* ---- the pull ---- */

struct pull_state {
	uv_loop_t loop;
	struct img_puller *puller;
	struct sw_error err;
	uv_timer_t stall_check_timer; /* closes the puller when a node stalls */
	bool closing;
};

static void puller_on_closed(void *ctx)
{
	(void)ctx;
}

static void start_closing_puller(struct pull_state *ps)
{
	if (ps->closing)
		return;
	ps->closing = true;
	uv_close((uv_handle_t *)&ps->stall_check_timer, NULL);
	img_puller_close(ps->puller, puller_on_closed, ps);
}

static void close_puller_if_stalled(uv_timer_t *t)
{
	struct pull_state *ps = t->data;
	unsigned layers_done, layers_total;

	if (!atomic_load(&fixture.stalled))
		return;
	assert_false(img_pull_progress(ps->puller, NULL, &layers_done, &layers_total));
	assert_true(img_pull_progress(ps->puller, ps, &layers_done, &layers_total) &&
		    layers_done == 0 && layers_total == 1);
	start_closing_puller(ps);
}

static void pull_on_done(struct img_pull *p, const char *id, const struct sw_error *err, void *ctx)
{
	struct pull_state *ps = ctx;

	(void)p, (void)id;
	if (err != NULL)
		ps->err = *err;
	start_closing_puller(ps);
}

/* Runs a pull. If a node stalls, the puller is closed, as when an agent is stopped. */
static struct sw_error run_pull(void)
{
	const struct img_peer_ops peer_ops = {fake_find_image, fake_get_documents, fake_get_layer,
					      peers_on_corrupt_layer, NULL};
	const struct img_puller_options options = {.peer_ops = &peer_ops};
	struct pull_state ps = {0};
	struct sw_error err;

	atomic_store(&fixture.stalled, false);
	assert_int_equal(uv_loop_init(&ps.loop), 0);
	ps.puller = img_puller_new(&ps.loop, fixture.store, &options);
	uv_timer_init(&ps.loop, &ps.stall_check_timer);
	ps.stall_check_timer.data = &ps;
	uv_timer_start(&ps.stall_check_timer, close_puller_if_stalled, 1, 1);
	assert_int_equal(img_pull(ps.puller,
				  fixture.image_name != NULL ? fixture.image_name : IMAGE_NAME,
				  REGISTRY_AUTH, pull_on_done, &ps, &err),
			 0);
	uv_run(&ps.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&ps.loop), 0);
	return ps.err;
}

/* ---- concurrent pulls ---- */

struct concurrent_pulls {
	struct pull_state state;
	struct img_pull *finished[4]; /* the pull that each callback reported, in order */
	size_t n_finished;
};

static void concurrent_pull_on_done(struct img_pull *p, const char *id, const struct sw_error *err,
				    void *ctx)
{
	struct concurrent_pulls *pulls = ctx;

	(void)id;
	assert_non_null(err);
	pulls->finished[pulls->n_finished++] = p;
	if (pulls->n_finished == SW_COUNT(pulls->finished))
		start_closing_puller(&pulls->state);
}

/* A user must not obtain a private image through another user's credentials. */
static void only_pulls_with_the_same_credentials_are_shared(void **state)
{
	static const char *const credentials[] = {NULL, "YTpi", "YTpi", "Yzpk"};
	const struct img_puller_options options = {0};
	struct concurrent_pulls pulls = {0};
	struct sw_error err;
	size_t n_distinct_pulls = 1;

	(void)state;
	assert_int_equal(uv_loop_init(&pulls.state.loop), 0);
	uv_timer_init(&pulls.state.loop, &pulls.state.stall_check_timer);
	pulls.state.puller = img_puller_new(&pulls.state.loop, fixture.store, &options);
	for (size_t i = 0; i < SW_COUNT(credentials); i++)
		assert_int_equal(img_pull(pulls.state.puller, IMAGE_NAME, credentials[i],
					  concurrent_pull_on_done, &pulls, &err),
				 0);
	uv_run(&pulls.state.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&pulls.state.loop), 0);
	/*
	 * Two of the four requests have the same credentials, so there should be three pulls. A
	 * shared pull appears in consecutive elements of `finished`.
	 */
	for (size_t i = 1; i < pulls.n_finished; i++)
		if (pulls.finished[i] != pulls.finished[i - 1])
			n_distinct_pulls++;
	assert_int_equal(n_distinct_pulls, 3);
}

static void pull_on_canceled(struct img_pull *p, const char *id, const struct sw_error *err,
			     void *ctx)
{
	(void)p;
	assert_null(id);
	assert_int_equal(err->code, SW_ECANCELED);
	++*(unsigned *)ctx;
}

static int fake_find_image_that_hangs(void *ctx, const char *name, const atomic_bool *cancel,
				      struct img_location *ret, struct sw_error *err)
{
	(void)name, (void)ret;
	atomic_fetch_add((atomic_uint *)ctx, 1);
	while (!atomic_load(cancel))
		(void)poll(NULL, 0, 1);
	return sw_fail(err, SW_ECANCELED, "canceled");
}

static void only_four_pulls_run_at_once_and_closing_the_puller_cancels_all_pulls(void **state)
{
	atomic_uint n_started = 0;
	const struct img_peer_ops peer_ops = {.find = fake_find_image_that_hangs,
					      .ctx = &n_started};
	struct img_puller *puller;
	unsigned n_canceled = 0;
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	puller = img_puller_new(&loop, fixture.store,
				&(struct img_puller_options){.peer_ops = &peer_ops});
	for (int i = 0; i < 6; i++) {
		sw_autofree char *name = sw_asprintf(IMAGE_NAME "%d", i);

		assert_int_equal(
			img_pull(puller, name, REGISTRY_AUTH, pull_on_canceled, &n_canceled, NULL),
			0);
	}
	img_puller_close(puller, puller_on_closed, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(n_canceled, 6);
	assert_int_equal(atomic_load(&n_started), 4);
}

static void a_pull_stops_once_all_of_its_callers_have_canceled(void **state)
{
	atomic_uint n_started = 0;
	const struct img_peer_ops peer_ops = {.find = fake_find_image_that_hangs,
					      .ctx = &n_started};
	/* The first two callers share a pull. The last caller's pull has to wait in the queue. */
	const char *const names[] = {IMAGE_NAME "0", IMAGE_NAME "0", IMAGE_NAME "1",
				     IMAGE_NAME "2", IMAGE_NAME "3", IMAGE_NAME "4"};
	unsigned n_canceled[SW_COUNT(names)] = {0};
	struct img_puller *puller;
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	puller = img_puller_new(&loop, fixture.store,
				&(struct img_puller_options){.peer_ops = &peer_ops});
	for (size_t i = 0; i < SW_COUNT(names); i++)
		assert_int_equal(img_pull(puller, names[i], REGISTRY_AUTH, pull_on_canceled,
					  &n_canceled[i], NULL),
				 0);
	img_pull_cancel(puller, &n_canceled[0]);
	img_pull_cancel(puller, &n_canceled[5]);
	while (n_canceled[5] == 0)
		uv_run(&loop, UV_RUN_ONCE);
	img_pull_cancel(puller, &n_canceled[2]);
	while (n_canceled[2] == 0)
		uv_run(&loop, UV_RUN_ONCE);
	/* The shared pull is still running, because its second caller has not canceled yet. */
	assert_int_equal(n_canceled[0], 0);
	img_pull_cancel(puller, &n_canceled[1]);
	while (n_canceled[1] == 0)
		uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(n_canceled[0], 1);
	assert_int_equal(n_canceled[3] + n_canceled[4], 0);
	img_puller_close(puller, puller_on_closed, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(atomic_load(&n_started), 4);
}

static void a_new_pull_waits_for_a_canceled_pull_of_the_same_image(void **state)
{
	atomic_uint n_started = 0;
	const struct img_peer_ops peer_ops = {.find = fake_find_image_that_hangs,
					      .ctx = &n_started};
	unsigned n_canceled[2] = {0};
	struct img_puller *puller;
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	puller = img_puller_new(&loop, fixture.store,
				&(struct img_puller_options){.peer_ops = &peer_ops});
	for (size_t i = 0; i < SW_COUNT(n_canceled); i++) {
		assert_int_equal(img_pull(puller, IMAGE_NAME, REGISTRY_AUTH, pull_on_canceled,
					  &n_canceled[i], NULL),
				 0);
		img_pull_cancel(puller, &n_canceled[i]);
	}
	img_puller_close(puller, puller_on_closed, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(n_canceled[0] + n_canceled[1], 2);
	assert_int_equal(atomic_load(&n_started), 1);
}

/* The test makes thread creation fail by setting an impossibly large default stack size. */
static void a_pull_fails_if_its_thread_cannot_start(void **state)
{
	pthread_attr_t original, too_large;
	struct sw_error err;

	(void)state;
	assert_int_equal(pthread_getattr_default_np(&original), 0);
	pthread_attr_init(&too_large);
	assert_int_equal(pthread_attr_setstacksize(&too_large, SIZE_MAX / 4), 0);
	assert_int_equal(pthread_setattr_default_np(&too_large), 0);
	err = run_pull();
	assert_int_equal(pthread_setattr_default_np(&original), 0);
	pthread_attr_destroy(&too_large);
	pthread_attr_destroy(&original);
	assert_non_null(strstr(err.msg, "failed to start a thread"));
}

/* ---- interrupted downloads and corrupt data ---- */

static int64_t total_bytes_sent(void)
{
	int64_t total = 0;

	for (size_t i = 0; i < MAX_NODES; i++)
		total += fixture.nodes[i].bytes_sent;
	return total;
}

static bool part_file_exists(void)
{
	sw_autofree char *part = sw_asprintf("%s/part/%s", img_store_dir(fixture.store),
					     strchr(fixture.packed.diff_id, ':') + 1);

	return sw_path_exists(part);
}

/* Checks that the layer is stored intact, and that exactly the given nodes were blamed. */
static void expect_layer_stored_and_nodes_blamed(const char *blamed_nodes)
{
	struct sw_error err;

	assert_true(img_store_has_layer(fixture.store, fixture.packed.diff_id));
	assert_string_equal(sw_buf_str(&fixture.blamed_nodes), blamed_nodes);
	assert_false(part_file_exists());
	sw_buf_reset(&fixture.layer);
	assert_int_equal(img_store_export_layer(fixture.store, fixture.packed.diff_id,
						append_to_buf, &fixture.layer, &err),
			 0);
}

static void another_node_resumes_an_interrupted_download(void **state)
{
	(void)state;
	fixture.n_nodes = 3;
	fixture.nodes[0] = (struct node){.n_failing_calls = 9, .fail_after_bytes = 1000000};
	fixture.nodes[1] = (struct node){
		.n_failing_calls = 9, .fail_after_bytes = 2000000, .shuts_down = true};
	assert_string_equal(run_pull().msg, "");
	assert_int_equal(total_bytes_sent(), fixture.packed.size);
	assert_int_equal(fixture.nodes[1].bytes_sent, 2000000);
	expect_layer_stored_and_nodes_blamed("");
}

static void a_node_that_reconnects_resumes_the_download(void **state)
{
	(void)state;
	fixture.n_nodes = 1;
	fixture.nodes[0] = (struct node){.n_failing_calls = 3, .fail_after_bytes = 1000000};
	assert_string_equal(run_pull().msg, "");
	assert_int_equal(total_bytes_sent(), fixture.packed.size);
	assert_int_equal(fixture.nodes[0].n_calls, 4);
	expect_layer_stored_and_nodes_blamed("");
}

static void a_restarted_agent_resumes_a_download(void **state)
{
	(void)state;
	fixture.n_nodes = 1;
	fixture.nodes[0] =
		(struct node){.n_failing_calls = 1, .fail_after_bytes = 3000000, .stalls = true};
	assert_int_equal(run_pull().code, SW_ECANCELED);
	assert_true(part_file_exists());
	assert_string_equal(run_pull().msg, "");
	assert_int_equal(total_bytes_sent(), fixture.packed.size);
	expect_layer_stored_and_nodes_blamed("");
}

static void a_node_that_keeps_disconnecting_is_abandoned(void **state)
{
	(void)state;
	fixture.n_nodes = 1;
	fixture.nodes[0] = (struct node){.n_failing_calls = 1000, .fail_after_bytes = 0};
	assert_non_null(strstr(run_pull().msg, "the connection was lost"));
	assert_in_range(fixture.nodes[0].n_calls, 2, 9);
	assert_int_equal(total_bytes_sent(), 0);
}

static void a_corrupt_layer_is_fetched_again_from_another_node(void **state)
{
	(void)state;
	fixture.n_nodes = 2;
	fixture.nodes[0] = (struct node){.corrupt_offset = 2000000};
	assert_string_equal(run_pull().msg, "");
	assert_int_equal(fixture.nodes[0].n_calls, 1);
	expect_layer_stored_and_nodes_blamed("a");
}

static void a_corrupt_part_file_is_fetched_again_from_another_node(void **state)
{
	(void)state;
	fixture.n_nodes = 2;
	fixture.nodes[0] = (struct node){
		.n_failing_calls = 9, .fail_after_bytes = 3000000, .corrupt_offset = 2000000};
	assert_string_equal(run_pull().msg, "");
	assert_int_equal(fixture.nodes[0].n_calls, 1);
	assert_int_equal(fixture.nodes[1].n_calls, 2);
	assert_int_equal(fixture.nodes[1].bytes_sent, 2 * (int64_t)fixture.packed.size - 3000000);
	expect_layer_stored_and_nodes_blamed("a");
}

static void the_sender_of_a_corrupt_part_file_is_still_blamed_after_a_retry(void **state)
{
	(void)state;
	fixture.n_nodes = 2;
	fixture.nodes[0] = (struct node){
		.n_failing_calls = 1, .fail_after_bytes = 3000000, .corrupt_offset = 2000000};
	fixture.nodes[1] =
		(struct node){.n_good_calls = 1, .n_failing_calls = 1, .fail_after_bytes = 2500000};
	assert_string_equal(run_pull().msg, "");
	/*
	 * Node "a" sent a corrupt first part. Node "b" was then called twice: once for the rest of
	 * the layer, and again for the whole layer after verification failed. That second call was
	 * cut off.
	 */
	assert_int_equal(fixture.nodes[1].n_calls, 2);
	assert_int_equal(fixture.nodes[0].n_calls, 2); /* node "a" completes the download */
	expect_layer_stored_and_nodes_blamed("a");
}

static void a_corrupt_part_file_from_an_earlier_pull_is_fetched_again(void **state)
{
	(void)state;
	fixture.n_nodes = 1;
	fixture.nodes[0] = (struct node){.n_failing_calls = 1,
					 .fail_after_bytes = 3000000,
					 .corrupt_offset = 2000000,
					 .stalls = true};
	assert_int_equal(run_pull().code, SW_ECANCELED);
	fixture.nodes[0].corrupt_offset = 0;
	assert_string_equal(run_pull().msg, "");
	expect_layer_stored_and_nodes_blamed("?");
}

/* ---- manifests, configurations and the choice of source ---- */

/*
 * Creates a manifest for the given configuration. Changes the image name to NAME@sha256:DIGEST,
 * which pins the image to that manifest.
 */
static void pin_manifest(const char *config_digest_hex)
{
	char hex[SW_SHA256_HEX_SIZE];

	free(fixture.image_name);
	free(fixture.manifest);
	fixture.manifest =
		sw_asprintf("{\"schemaVersion\":2,\"config\":{\"mediaType\":\"application/"
			    "vnd.oci.image.config.v1+json\",\"digest\":\"sha256:%s\",\"size\":1},"
			    "\"layers\":[{\"mediaType\":\"application/"
			    "vnd.oci.image.layer.v1.tar\",\"digest\":\"sha256:%s\",\"size\":1}]}",
			    config_digest_hex, config_digest_hex);
	fixture.image_name =
		sw_asprintf("localhost:1/team/app@sha256:%s",
			    sw_sha256_hex(fixture.manifest, strlen(fixture.manifest), hex));
}

/*
 * A node sends the pinned manifest together with the configuration of a different image. If the
 * puller accepted the pair, the wrong image would run.
 */
static void a_manifest_must_match_its_configuration(void **state)
{
	char hex[SW_SHA256_HEX_SIZE];

	(void)state;
	fixture.n_nodes = 1;
	pin_manifest(sw_sha256_hex("another", 7, hex));
	assert_int_not_equal(run_pull().code, 0);
	assert_false(img_store_has_layer(fixture.store, fixture.packed.diff_id));
	pin_manifest(sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	assert_string_equal(run_pull().msg, "");
	expect_layer_stored_and_nodes_blamed("");
}

static void an_image_without_a_manifest_is_pinned_by_its_id(void **state)
{
	char hex[SW_SHA256_HEX_SIZE];

	(void)state;
	fixture.n_nodes = 1;
	fixture.image_name =
		sw_asprintf(IMAGE_NAME "@sha256:%s",
			    sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	assert_string_equal(run_pull().msg, "");
	expect_layer_stored_and_nodes_blamed("");
}

static void a_forged_configuration_is_fetched_again_from_another_node(void **state)
{
	char hex[SW_SHA256_HEX_SIZE];
	sw_autofree char *pinned_name = NULL;
	struct img_image *image;

	(void)state;
	fixture.n_nodes = 2;
	fixture.forging_node = "a";
	fixture.from_registry = true;
	pin_manifest(sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	pinned_name = take_ptr(&fixture.image_name);
	fixture.image_name = sw_asprintf(IMAGE_NAME "%s", strchr(pinned_name, '@'));
	assert_string_equal(run_pull().msg, "");
	assert_int_equal(img_store_get(fixture.store, IMAGE_NAME, &image, NULL), 0);
	assert_string_equal(image->digest, strchr(pinned_name, '@') + 1);
	assert_false(image->built_or_loaded);
	img_image_free(image);
}

static void a_layer_that_is_corrupt_on_every_node_is_reported(void **state)
{
	struct sw_error err;

	(void)state;
	fixture.n_nodes = 2;
	fixture.nodes[0] = (struct node){
		.n_failing_calls = 1, .fail_after_bytes = 1000000, .corrupt_offset = 2000000};
	fixture.nodes[1] = (struct node){.corrupt_offset = 3000000};
	err = run_pull();
	assert_int_equal(err.code, SW_ECORRUPT);
	assert_non_null(strstr(err.msg, fixture.packed.diff_id));
	assert_false(img_store_has_layer(fixture.store, fixture.packed.diff_id));
	assert_false(part_file_exists());
}

static void the_manifest_and_configuration_from_a_node_must_match_their_digests(void **state)
{
	char hex[SW_SHA256_HEX_SIZE];
	struct img_image *image;

	(void)state;
	fixture.n_nodes = 1;
	fixture.all_nodes_forge_config = true;
	assert_int_not_equal(run_pull().code, 0);
	fixture.all_nodes_forge_config = false;
	pin_manifest(sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	strstr(fixture.manifest, ":1}")[1] = '2'; /* the manifest no longer matches its digest */
	assert_int_not_equal(run_pull().code, 0);
	free(take_ptr(&fixture.manifest));
	assert_int_not_equal(run_pull().code, 0); /* the node withholds the pinned manifest */
	free(take_ptr(&fixture.image_name));
	assert_int_equal(run_pull().code, 0);
	assert_int_equal(img_store_get(fixture.store, IMAGE_NAME, &image, NULL), 0);
	assert_true(image->built_or_loaded);
	img_image_free(image);
}

static void the_registry_is_asked_first_unless_the_image_was_built_in_the_cluster(void **state)
{
	(void)state;
	fixture.n_nodes = 1;
	fixture.image_name = sw_asprintf("%s/team/app:1", registry_start());
	assert_int_equal(run_pull().code, 0);
	assert_int_equal(registry_count_requests("GET", "/manifests/"), 0);
	fixture.from_registry = true;
	/* The registry does not have the image, so the other node's copy is used. */
	assert_int_equal(run_pull().code, 0);
	assert_int_not_equal(registry_count_requests("GET", "/manifests/"), 0);
	registry_stop();
}

static void a_pull_reports_the_failed_layer_rather_than_the_canceled_ones(void **state)
{
	(void)state;
	free(fixture.config);
	fixture.config =
		sw_asprintf("{\"architecture\":\"amd64\",\"os\":\"linux\",\"rootfs\":{\"type\":"
			    "\"layers\",\"diff_ids\":[\"%s\",\"sha256:%064d\"]}}",
			    fixture.packed.diff_id, 0);
	fixture.n_nodes = 1;
	fixture.nodes[0] = (struct node){.corrupt_offset = 3000000};
	assert_int_equal(run_pull().code, SW_ECORRUPT);
}

/* Pins the image to an index that lists its manifest for one architecture, and a decoy. */
static void pin_index(const char *arch, const char *decoy_arch)
{
#define ENTRY(digest)                                   \
	"{\"mediaType\":\"" IMG_MEDIA_TYPE_OCI_MANIFEST \
	"\",\"size\":1,\"digest\":\"sha256:" digest     \
	"\",\"platform\":{\"os\":\"linux\",\"architecture\":\"%s\"}}"
	char hex[SW_SHA256_HEX_SIZE];

	pin_manifest(sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	free(fixture.index);
	free(fixture.image_name);
	fixture.index = sw_asprintf(
		"{\"schemaVersion\":2,\"manifests\":[" ENTRY("%064d") "," ENTRY("%s") "]}", 1,
		decoy_arch, sw_sha256_hex(fixture.manifest, strlen(fixture.manifest), hex), arch);
	fixture.image_name = sw_asprintf("localhost:1/team/app@sha256:%s",
					 sw_sha256_hex(fixture.index, strlen(fixture.index), hex));
}

static void an_index_from_a_node_must_lead_to_the_image_for_this_platform(void **state)
{
	struct img_documents kept = {0};
	struct img_image *image;
	struct sw_error err;

	(void)state;
	fixture.n_nodes = 1;
	pin_index("mips", img_platform_host().arch);
	err = run_pull();
	assert_non_null(strstr(err.msg, "the manifest does not match"));
	pin_index(img_platform_host().arch, "mips");
	*strstr(fixture.index, "mips") = 'n';
	err = run_pull();
	assert_non_null(strstr(err.msg, "the index is not the requested one"));
	assert_int_equal(fixture.nodes[0].n_calls, 0);

	pin_index(img_platform_host().arch, "mips");
	assert_int_equal(run_pull().code, 0);
	assert_int_equal(img_store_get(fixture.store, fixture.image_name, &image, NULL), 0);
	assert_string_equal(image->index_digests[0], strchr(fixture.image_name, '@') + 1);
	assert_int_equal(
		img_store_get_index(fixture.store, image->id, image->index_digests[0], &kept, &err),
		0);
	assert_string_equal(kept.index, fixture.index);
	assert_string_equal(kept.manifest, fixture.manifest);
	assert_int_equal(img_store_remove(fixture.store, image->id, &err), 0);
	assert_int_equal(
		img_store_get_index(fixture.store, image->id, image->index_digests[0], &kept, &err),
		SW_ENOTFOUND);
	img_documents_fini(&kept);
	img_image_free(image);
}

static void assert_supplies_manifest(const char *id, const char *manifest)
{
	sw_auto(img_documents) struct img_documents d = {0};
	char hex[SW_SHA256_HEX_SIZE];
	sw_autofree char *name =
		sw_asprintf("other@sha256:%s", sw_sha256_hex(manifest, strlen(manifest), hex));
	struct img_image *image;
	struct sw_error err;

	assert_int_equal(img_store_get(fixture.store, name, &image, NULL), 0);
	assert_string_equal(image->id, id);
	if (!sw_ends_with(name, image->digest)) {
		assert_int_equal(
			img_store_get_index(fixture.store, id, strchr(name, '@') + 1, &d, &err), 0);
		assert_null(d.index);
		assert_string_equal(d.manifest, manifest);
	}
	img_image_free(image);
}

/* A push compresses the layers, so the registry has a built image under another manifest. */
static void an_image_stays_known_by_each_of_its_manifests(void **state)
{
	struct img_image *before, *after;
	char hex[SW_SHA256_HEX_SIZE];
	struct sw_error err;

	(void)state;
	fixture.n_nodes = 1;
	pin_manifest(sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	assert_int_equal(run_pull().code, 0);
	assert_int_equal(img_store_get(fixture.store, fixture.image_name, &before, NULL), 0);
	assert_true(before->built_or_loaded);
	sw_autofree char *pushed = sw_asprintf("%s\n", fixture.manifest);

	assert_int_equal(img_store_add_image(fixture.store, fixture.config, strlen(fixture.config),
					     pushed, strlen(pushed), NULL, NULL, &err),
			 0);
	assert_supplies_manifest(before->id, fixture.manifest);
	assert_supplies_manifest(before->id, pushed);
	/* The managers know a built image by this one digest. */
	assert_int_equal(img_store_get(fixture.store, before->id, &after, NULL), 0);
	assert_string_equal(after->digest, before->digest);
	img_image_free(before);
	img_image_free(after);
}

static void a_node_can_supply_an_index_inside_an_index(void **state)
{
	sw_auto(img_documents) struct img_documents kept = {0};
	sw_auto(img_manifest) struct img_manifest manifest = {0};
	char hex[SW_SHA256_HEX_SIZE];
	struct img_image *image;
	struct sw_error err;

	(void)state;
	fixture.n_nodes = 1;
	pin_index(img_platform_host().arch, "mips");
	sw_autofree char *forged = take_ptr(&fixture.index);

	pin_index(img_platform_host().arch, "s390x");
	sw_autofree char *inner = take_ptr(&fixture.index);

	fixture.index = sw_asprintf(
		"{\"schemaVersion\":2,\"manifests\":[{\"mediaType\":\"" IMG_MEDIA_TYPE_OCI_INDEX
		"\",\"size\":1,\"digest\":\"sha256:%s\"}]}",
		sw_sha256_hex(inner, strlen(inner), hex));
	free(fixture.image_name);
	fixture.image_name = sw_asprintf("localhost:1/team/app@sha256:%s",
					 sw_sha256_hex(fixture.index, strlen(fixture.index), hex));
	fixture.inner_index = forged;
	err = run_pull();
	assert_non_null(strstr(err.msg, "the index is not the requested one"));
	fixture.inner_index = inner;
	assert_int_equal(run_pull().code, 0);

	/* This node can now prove the image to the next one. */
	const char *digest = strchr(fixture.image_name, '@') + 1;

	assert_int_equal(img_store_get(fixture.store, fixture.image_name, &image, NULL), 0);
	assert_int_equal(img_store_get_index(fixture.store, image->id, digest, &kept, &err), 0);
	kept.config = sw_strdup(fixture.config);
	kept.config_len = strlen(kept.config);
	assert_int_equal(img_documents_verify(&kept, image->id, digest, &manifest, &err), 0);
	img_image_free(image);
}

static void a_node_cannot_send_more_than_the_known_size(void **state)
{
	char hex[SW_SHA256_HEX_SIZE];

	(void)state;
	fixture.n_nodes = 1;
	fixture.image_size = 250000;
	assert_int_equal(run_pull().code, SW_ECORRUPT);
	assert_int_equal(fixture.nodes[0].bytes_sent, 300000);
	assert_false(part_file_exists());

	/* Even if the managers were told a larger size, one byte of gzip can't be that long. */
	fixture.image_size = fixture.layer.len;
	pin_manifest(sw_sha256_hex(fixture.config, strlen(fixture.config), hex));
	free(take_ptr(&fixture.image_name));
	memcpy(strstr(fixture.manifest, ".tar"), "gzip", 4);
	assert_int_equal(run_pull().code, SW_ECORRUPT);
	assert_int_equal(fixture.nodes[0].bytes_sent, 400000);

	free(take_ptr(&fixture.manifest));
	assert_int_equal(run_pull().code, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
		TEST(only_pulls_with_the_same_credentials_are_shared),
		TEST(only_four_pulls_run_at_once_and_closing_the_puller_cancels_all_pulls),
		TEST(a_pull_stops_once_all_of_its_callers_have_canceled),
		TEST(a_new_pull_waits_for_a_canceled_pull_of_the_same_image),
		TEST(a_pull_fails_if_its_thread_cannot_start),
		TEST(another_node_resumes_an_interrupted_download),
		TEST(a_node_that_reconnects_resumes_the_download),
		TEST(a_restarted_agent_resumes_a_download),
		TEST(a_node_that_keeps_disconnecting_is_abandoned),
		TEST(a_corrupt_layer_is_fetched_again_from_another_node),
		TEST(a_corrupt_part_file_is_fetched_again_from_another_node),
		TEST(the_sender_of_a_corrupt_part_file_is_still_blamed_after_a_retry),
		TEST(a_corrupt_part_file_from_an_earlier_pull_is_fetched_again),
		TEST(an_index_from_a_node_must_lead_to_the_image_for_this_platform),
		TEST(an_image_stays_known_by_each_of_its_manifests),
		TEST(a_node_can_supply_an_index_inside_an_index),
		TEST(a_node_cannot_send_more_than_the_known_size),
		TEST(a_manifest_must_match_its_configuration),
		TEST(an_image_without_a_manifest_is_pinned_by_its_id),
		TEST(a_forged_configuration_is_fetched_again_from_another_node),
		TEST(a_layer_that_is_corrupt_on_every_node_is_reported),
		TEST(the_manifest_and_configuration_from_a_node_must_match_their_digests),
		TEST(the_registry_is_asked_first_unless_the_image_was_built_in_the_cluster),
		TEST(a_pull_reports_the_failed_layer_rather_than_the_canceled_ones),
	};

	alarm(300); /* kills this program if a polling loop never finishes */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
