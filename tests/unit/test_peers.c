// links: agent_image
// with: lib/msg_text.c
/*
 * Tests how images are transferred between peers: a node locates an image through a manager and
 * downloads it from another node. The manager and both nodes run in this process.
 */
#include "agent/cluster/session.h"
#include "agent/image/peers.h"
#include "base/fs.h"
#include "proto/peer.pb-c.h"
#include "runtime/image/archive.h"
#include "runtime/image/pack.h"
#include "runtime/image/pull.h"
#include "runtime/image/store.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/rpc_fixture.h"

#include <sqlite3.h>

#include <pthread.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>

/*
 * The fake peer sends a layer in pieces. The layer is eight times the size of the RPC stream's send
 * queue.
 */
enum { PIECE_SIZE = 128 << 10, N_PIECES = 64 };

static struct {
	struct world *world; /* the current test's event loop, RPC server and client */
	/* Worlds are never freed (see main). These pointers keep the leak checker quiet. */
	struct world *all_worlds[3];
	size_t n_worlds;
	atomic_uint n_queue_overflows; /* how many times the send queue was full */
	size_t next_piece;
	bool authorized; /* the manager's answer: whether the caller may fetch the image */
	char *image_id;  /* the ID that the manager returns for app:1; NULL means "sha256:1" */
	struct sw_buf report_log; /* the reports that the manager has received, one per line */
} fixture;

static void use_world(struct world *w)
{
	fixture.world = fixture.all_worlds[fixture.n_worlds++] = w;
}

/* Replaces the agent's function of the same name, so that calls go to the fake manager. */
struct rpc_channel *session_channel(const struct session *s)
{
	(void)s;
	return fixture.world->channel;
}

/* ---- the fake manager and the fake peer ---- */

static void manager_on_find(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__ImageFindReply r = PB__IMAGE_FIND_REPLY__INIT;
	Pb__ImagePeer peer = PB__IMAGE_PEER__INIT, *peers[] = {&peer};

	(void)arg;
	peer.address = fixture.world->address;
	if (sw_streq(((const Pb__ImageFindRequest *)m)->name, "docker.io/library/app:1")) {
		r.image_id = fixture.image_id != NULL ? fixture.image_id : (char *)"sha256:1";
		r.local = true;
		r.peers = peers;
		r.n_peers = 1;
	}
	rpc_stream_reply(s, &r.base);
}

static void manager_on_check_access(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__ImageAccessReply r = PB__IMAGE_ACCESS_REPLY__INIT;

	(void)m, (void)arg;
	r.allowed = fixture.authorized;
	rpc_stream_reply(s, &r.base);
}

static void manager_on_report(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	Pb__ImageReportReply r = PB__IMAGE_REPORT_REPLY__INIT;

	(void)arg;
	msg_text_append(m, &fixture.report_log);
	sw_buf_add_char(&fixture.report_log, '\n');
	rpc_stream_reply(s, &r.base);
}

static void send_pieces(struct rpc_stream *s, void *arg)
{
	static uint8_t piece[PIECE_SIZE];
	Pb__PeerData d = PB__PEER_DATA__INIT;

	(void)arg;
	d.data = (ProtobufCBinaryData){sizeof piece, piece};
	for (; fixture.next_piece < N_PIECES; fixture.next_piece++) {
		memset(piece, (int)fixture.next_piece, sizeof piece);
		if (!rpc_stream_send(s, &d.base)) {
			atomic_fetch_add(&fixture.n_queue_overflows, 1);
			return;
		}
	}
	rpc_stream_finish(s, NULL);
}

static void fake_peer_on_layer(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_writable = send_pieces};

	fixture.next_piece = ((const Pb__PeerLayerRequest *)m)->offset / PIECE_SIZE;
	rpc_stream_set_ops(s, &ops, arg);
	send_pieces(s, arg);
}

static const struct rpc_method manager_methods[] = {
	{"/swarm.v1.Images/Find", &pb__image_find_request__descriptor,
	 &pb__image_find_reply__descriptor, RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED,
	 manager_on_find},
	/* This method answers the question "may this node fetch this image?" */
	{"/swarm.v1.Images/CheckAccess", &pb__image_access_request__descriptor,
	 &pb__image_access_reply__descriptor, RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED,
	 manager_on_check_access},
	{"/swarm.v1.Images/Report", &pb__image_report__descriptor,
	 &pb__image_report_reply__descriptor, RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED,
	 manager_on_report},
	{0},
};

static const struct rpc_method fake_peer_methods[] = {
	{"/swarm.v1.Peer/Layer", &pb__peer_layer_request__descriptor, &pb__peer_data__descriptor,
	 RPC_SERVER_STREAM, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, fake_peer_on_layer},
	{0},
};

static const struct rpc_method real_peer_methods[] = {
	{"/swarm.v1.Peer/Image", &pb__peer_image_request__descriptor, &pb__peer_image__descriptor,
	 RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, peers_on_image_call},
	{"/swarm.v1.Peer/Layer", &pb__peer_layer_request__descriptor, &pb__peer_data__descriptor,
	 RPC_SERVER_STREAM, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, peers_on_layer_call},
	{0},
};

/* ---- the thread that pulls ---- */

struct pull {
	const struct img_peer_ops *ops;
	atomic_bool cancel, finished;
	struct img_location known_image, unknown_image; /* the results of two lookups */
	size_t received_bytes;
	bool in_order;
	int rc;
};

/*
 * Stalls until the send queue is full, so that the sender has to resume from its on_writable
 * callback.
 */
static int receive_after_stall(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	struct pull *pull = ctx;

	(void)err;
	while (atomic_load(&fixture.n_queue_overflows) == 0)
		usleep(1000);
	for (size_t i = 0; i < n; i++, pull->received_bytes++)
		pull->in_order &= ((const uint8_t *)p)[i] == pull->received_bytes / PIECE_SIZE;
	return 0;
}

static void *run_pull(void *arg)
{
	struct pull *pull = arg;
	const struct img_peer_ops *ops = pull->ops;
	/* Like a node of an earlier release, the fake peer ignores the offer to take a delta. */
	const struct img_delta_bases bases = {0};
	struct img_layer_request request = {.diff_id = "sha256:2", .bases = &bases};
	struct sw_error err;

	pull->rc = ops->find(ops->ctx, "docker.io/library/app:1", &pull->cancel, &pull->known_image,
			     &err);
	if (pull->rc == 0)
		pull->rc = ops->find(ops->ctx, "docker.io/library/app:2", &pull->cancel,
				     &pull->unknown_image, &err);
	if (pull->rc == 0)
		pull->rc = ops->get_layer(ops->ctx, pull->known_image.peers[0], &request,
					  &pull->cancel, receive_after_stall, pull, &err);
	atomic_store(&pull->finished, true);
	return NULL;
}

static void image_report_on_done(void *arg)
{
	++*(unsigned *)arg;
}

static void a_layer_larger_than_the_send_queue_arrives_intact(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	struct peers_env env = {.loop = &w->loop, .tls = &tls};
	const struct rpc_method_table tables[] = {
		{manager_methods, NULL}, {fake_peer_methods, NULL}, {0}};
	const struct rpc_server_options server_options = {.tables = tables};
	struct pull pull = {.in_order = true};
	char dir[] = "/tmp/test_peers.XXXXXX";
	struct peers *peers;
	unsigned n_reports_done = 0;
	struct sw_error err;
	pthread_t thread;

	assert_non_null(mkdtemp(dir));
	assert_int_equal(img_store_open(dir, &env.store, &err), 0);

	use_world(w);
	w->server = rpc_server_new(&w->loop, &server_options);
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, rpc_tls_ref(tls));
	peers = peers_new(&env);
	pull.ops = peers_get_puller_ops(peers);
	assert_int_equal(pthread_create(&thread, NULL, run_pull, &pull), 0);
	/* The thread does not wake the loop when it exits, so the loop must not block. */
	for (; !atomic_load(&pull.finished); usleep(100))
		uv_run(&w->loop, UV_RUN_NOWAIT);
	pthread_join(thread, NULL);
	assert_int_equal(pull.rc, 0);
	assert_true(pull.known_image.built_or_loaded);
	assert_string_equal(pull.known_image.id, "sha256:1");
	assert_null(pull.unknown_image.id);
	assert_int_equal(pull.received_bytes, (size_t)N_PIECES * PIECE_SIZE);
	assert_true(pull.in_order);
	/*
	 * A background thread may still be reading the store to report its images to the manager.
	 * Before closing the store, request a report and wait for it: its callback runs only after
	 * that thread has exited.
	 */
	peers_report_images(peers, image_report_on_done, &n_reports_done);
	run_until(w, &n_reports_done, 1);
	img_location_fini(&pull.known_image);
	img_store_close(env.store);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
	rpc_tls_unref(tls);
}

static void client_on_image_reply(const ProtobufCMessage *m, const struct sw_error *status,
				  void *arg)
{
	struct world *w = arg;

	w->bytes_received = m != NULL ? ((const Pb__PeerImage *)m)->config.len : 0;
	w->client_status = *status;
	w->n_ended_client_calls++;
}

static void an_image_is_served_only_to_nodes_that_the_manager_approves(void **state)
{
	static const char config[] = "{\"architecture\":\"amd64\",\"os\":\"linux\",\"config\":{},"
				     "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[]}}";
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	struct peers_env env = {.loop = &w->loop, .tls = &tls};
	char dir[] = "/tmp/test_peers.XXXXXX", *names[] = {(char *)"docker.io/library/app:1", NULL};
	Pb__PeerImageRequest request = PB__PEER_IMAGE_REQUEST__INIT;
	struct sw_error err;

	assert_non_null(mkdtemp(dir));
	assert_int_equal(img_store_open(dir, &env.store, &err), 0);
	assert_int_equal(img_store_add_image(env.store, config, strlen(config), NULL, 0, names,
					     &request.image_id, &err),
			 0);
	const struct rpc_method_table tables[] = {
		{manager_methods, NULL}, {real_peer_methods, peers_new(&env)}, {0}};
	const struct rpc_server_options server_options = {.tables = tables};
	use_world(w);
	w->server = rpc_server_new(&w->loop, &server_options);
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, rpc_tls_ref(tls));
	rpc_call_unary(w->channel, &real_peer_methods[0], &request.base, TEST_TIMEOUT_MS,
		       client_on_image_reply, w);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ENOTFOUND);
	fixture.authorized = true;
	rpc_call_unary(w->channel, &real_peer_methods[0], &request.base, TEST_TIMEOUT_MS,
		       client_on_image_reply, w);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, strlen(config));
	free(request.image_id);
	img_store_close(env.store);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
	rpc_tls_unref(tls);
}

/* ---- from one node to another ---- */

static int write_to_fd(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	return sw_write_all(*(int *)ctx, p, n);
}

/* Imports an image that contains the file "a". */
static void import_image(const char *tmp_dir, struct img_store *s)
{
	sw_autofree char *dir = sw_asprintf("%s/files", tmp_dir), *path = sw_asprintf("%s/a", dir);
	sw_autoclose int fd = memfd_create("tar", MFD_CLOEXEC);
	struct img_pack_result packed;
	struct sw_error err;

	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(sw_write_file_nosync(path, "one", 3, 0644, &err), 0);
	assert_int_equal(img_pack(dir, 0, NULL, write_to_fd, &fd, &packed, &err), 0);
	lseek(fd, 0, SEEK_SET);
	assert_int_equal(img_import(s, fd, "app:1", NULL, &fixture.image_id, &err), 0);
}

static void image_pull_on_done(struct img_pull *p, const char *id, const struct sw_error *err,
			       void *ctx)
{
	struct world *w = ctx;

	(void)p;
	if (err != NULL)
		fail_msg("%s", err->msg);
	assert_string_equal(id, fixture.image_id);
	w->n_ended_client_calls++;
}

static void puller_on_closed(void *arg)
{
	((struct world *)arg)->n_ended_client_calls++;
}

static void rename_table(const char *store_dir, const char *from, const char *to)
{
	sw_autofree char *path = sw_asprintf("%s/images.db", store_dir);
	sw_autofree char *sql = sw_asprintf("ALTER TABLE %s RENAME TO %s", from, to);
	sqlite3 *db;

	assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
	sqlite3_close(db);
}

static void an_image_is_reported_to_the_manager_and_can_be_pulled_by_another_node(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	struct peers_env source_env = {.loop = &w->loop, .tls = &tls}, target_env = source_env;
	char tmp_dir[] = "/tmp/test_peers.XXXXXX";
	sw_autofree char *source_dir = NULL, *target_dir = NULL, *text = NULL, *path = NULL,
			 *expected = NULL;
	struct img_puller_options options = {0};
	struct img_image *image = NULL;
	struct img_puller *puller;
	struct peers *source_peers, *target_peers;
	unsigned n_reports_done = 0;
	struct sw_error err;

	if (geteuid() != 0)
		skip();
	assert_non_null(mkdtemp(tmp_dir));
	source_dir = sw_asprintf("%s/1", tmp_dir);
	target_dir = sw_asprintf("%s/2", tmp_dir);
	assert_int_equal(img_store_open(source_dir, &source_env.store, &err), 0);
	assert_int_equal(img_store_open(target_dir, &target_env.store, &err), 0);
	import_image(tmp_dir, source_env.store);
	source_peers = peers_new(&source_env);
	const struct rpc_method_table tables[] = {
		{manager_methods, NULL}, {real_peer_methods, source_peers}, {0}};
	const struct rpc_server_options server_options = {.tables = tables};
	use_world(w);
	fixture.authorized = true;
	fixture.report_log.max = 1 << 16;
	w->server = rpc_server_new(&w->loop, &server_options);
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, rpc_tls_ref(tls));

	peers_report_images(source_peers, image_report_on_done, &n_reports_done);
	run_until(w, &n_reports_done, 1);
	expected = sw_asprintf("full: true images { image_id: \"%s\" "
			       "names: \"docker.io/library/app:1\" size: ",
			       fixture.image_id);
	assert_non_null(strstr(sw_buf_str(&fixture.report_log), expected));

	target_peers = peers_new(&target_env);
	options.peer_ops = peers_get_puller_ops(target_peers);
	puller = img_puller_new(&w->loop, target_env.store, &options);
	assert_int_equal(img_pull(puller, "app:1", NULL, image_pull_on_done, w, &err), 0);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(img_store_get(target_env.store, "app:1", &image, &err), 0);
	path = sw_asprintf("%s/a", image->layer_dirs[0]);
	assert_int_equal(sw_read_file(path, 10, &text, NULL, &err), 0);
	assert_string_equal(text, "one");
	img_puller_close(puller, puller_on_closed, w);
	run_until(w, &w->n_ended_client_calls, 2);

	/*
	 * Flush the target node's report of its new image, so that the checks below see only the
	 * source node's reports.
	 */
	peers_report_images(target_peers, image_report_on_done, &n_reports_done);
	run_until(w, &n_reports_done, 2);

	/* If the store can't be read, the node sends nothing rather than an empty report. */
	sw_buf_reset(&fixture.report_log);
	assert_int_equal(img_store_tag(source_env.store, fixture.image_id, "app:1", &err), 0);
	rename_table(source_dir, "images", "hidden");
	n_reports_done = 0;
	peers_report_images(source_peers, image_report_on_done, &n_reports_done);
	run_until(w, &n_reports_done, 1);
	assert_string_equal(sw_buf_str(&fixture.report_log), "");
	rename_table(source_dir, "hidden", "images");

	/* The removal of an image is reported too. */
	assert_int_equal(img_store_remove(source_env.store, "app:1", &err), 0);
	n_reports_done = 0;
	peers_report_images(source_peers, image_report_on_done, &n_reports_done);
	run_until(w, &n_reports_done, 1);
	free(take_ptr(&expected));
	expected = sw_asprintf("images { image_id: \"%s\" removed: true }\n", fixture.image_id);
	assert_non_null(strstr(sw_buf_str(&fixture.report_log), expected));
	sw_buf_fini(&fixture.report_log);
	free(take_ptr(&fixture.image_id));
	img_image_free(image);
	img_store_close(source_env.store);
	img_store_close(target_env.store);
	assert_int_equal(sw_remove_tree(tmp_dir, &err), 0);
	rpc_tls_unref(tls);
}

/* The tests have no teardown, because `struct peers` can't be freed and its handles stay open. */
int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_layer_larger_than_the_send_queue_arrives_intact, setup),
		cmocka_unit_test_setup(an_image_is_served_only_to_nodes_that_the_manager_approves,
				       setup),
		cmocka_unit_test_setup(
			an_image_is_reported_to_the_manager_and_can_be_pulled_by_another_node,
			setup),
	};

	alarm(300); /* kills this program if a polling loop never finishes */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
