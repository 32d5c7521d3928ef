// links: agent
// with: lib/msg_text.c lib/registry.c lib/transcript.c
/*
 * Tests the agent's local API for managing the node's images, volumes and cluster membership. The
 * image registry is a fake (lib/registry.h). The test replays the transcripts in data/node. A
 * transcript lists commands and their expected results. The commands are:
 *
 *   $ METHOD FIELDS         makes a call; the results are its replies, or "! CODE message"
 *   drop-from-archive NAME  removes a file from the current archive (see below)
 *   state STATE             sets the node's state: WORKER, MANAGER, LOCKED, LEAVING or STOPPED
 *   create-cache ID         creates a small cache directory, as RUN --mount=type=cache does
 *   pin ID, unpin ID        marks an image as in use by a container, or removes that mark
 *
 * The test keeps a "current" tar archive, which it sends with each ImageLoad call. Whenever a reply
 * contains an archive, that archive becomes the current one. The initial archive contains only the
 * file "a", which begins with the word "one". The build context contains the same file.
 *
 * In a transcript, HOST stands for the registry's address, AUTH for its credentials, and #N for the
 * Nth distinct digest that has appeared. SHORT_ID stands for the first 12 digits of #1.
 */
#include "agent/local.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/peer.pb-c.h"
#include "runtime/builder/caches.h"
#include "runtime/image/pack.h"
#include "tests/lib/msg_text.h"
#include "tests/lib/registry.h"
#include "tests/lib/transcript.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { TIMEOUT_MS = 20000, MAX_BYTES = 1 << 20, DIGEST_DIGITS = 64, TAR_BLOCK = 512 };

static char file_content[300000]; /* the content of "a"; too large for one message */

static struct {
	uv_loop_t loop;
	uv_timer_t timeout_timer; /* restarted for each call */
	char tmp_dir[40], socket_address[80];
	const char *registry_address;
	struct rpc_server *server;
	struct identity identity;
	struct rpc_tls *tls;
	struct host_networking *net;
	struct sw_rand rand;
	struct session *session; /* never started, so no manager is notified */
	struct images_env images_env;
	struct local_env local_env;
	struct img_registry_host registry_host;
	struct img_registry_config registries;
	char **digests; /* in the order in which they first appeared */
	struct sw_buf archive, result;
	bool call_ended, close_finished;
} fixture;

/* ---- placeholders for values that vary ---- */

/* Returns the number in the digest's placeholder. A new digest gets the next free number. */
static unsigned digest_number(const char *digest)
{
	unsigned n = 0;

	while (fixture.digests != NULL && fixture.digests[n] != NULL &&
	       !sw_streq(fixture.digests[n], digest))
		n++;
	if (fixture.digests == NULL || fixture.digests[n] == NULL)
		fixture.digests = sw_strv_add(fixture.digests, digest);
	return n + 1;
}

static char *mask_varying_values(const char *s)
{
	static const char *const numeric_fields[] = {"created_ms: ", "size: ", "bytes: "};
	struct sw_buf b = SW_BUF_INIT(MAX_BYTES);

	while (*s != 0) {
		const char *rest = sw_skip_prefix(s, "sha256:");

		if (rest == NULL)
			rest = s;
		if (strspn(rest, "0123456789abcdef") == DIGEST_DIGITS) {
			sw_autofree char *digest = sw_strndup(rest, DIGEST_DIGITS);

			sw_buf_addf(&b, "#%u", digest_number(digest));
			s = rest + DIGEST_DIGITS;
		} else if (rest != s && strspn(rest, "0123456789abcdef") == 12) {
			sw_buf_add_str(&b, "#…"); /* a short digest, which may vary between hosts */
			s = rest + 12;
		} else if ((rest = sw_skip_prefix(s, " duration_ms: ")) != NULL) {
			/* The whole field is dropped, because it is absent when it is 0. */
			s = rest + strspn(rest, "0123456789");
		} else if ((rest = sw_skip_prefix(s, fixture.registry_address)) != NULL) {
			sw_buf_add_str(&b, "HOST");
			s = rest;
		} else if ((rest = sw_skip_prefix(s, "amd64")) != NULL ||
			   (rest = sw_skip_prefix(s, "arm64")) != NULL) {
			sw_buf_add_str(&b, "ARCH");
			s = rest;
		} else if (sw_skip_prefix(s, "20") != NULL && strspn(s, "0123456789-:.TZ") >= 20) {
			sw_buf_add_str(&b, "TIME");
			s += strspn(s, "0123456789-:.TZ");
		} else {
			size_t n_copied = 1;

			for (size_t i = 0; i < SW_COUNT(numeric_fields); i++)
				if (sw_skip_prefix(s, numeric_fields[i]) != NULL)
					n_copied = strlen(numeric_fields[i]);
			sw_buf_add(&b, s, n_copied);
			s += n_copied;
			if (n_copied > 1) {
				sw_buf_add_str(&b, "…");
				s += strspn(s, "0123456789");
			}
		}
	}
	return sw_buf_take(&b);
}

static char *expand_placeholders(const char *s)
{
	struct sw_buf b = SW_BUF_INIT(MAX_BYTES);

	while (*s != 0) {
		const char *rest;

		if ((rest = sw_skip_prefix(s, "HOST")) != NULL) {
			sw_buf_add_str(&b, fixture.registry_address);
		} else if ((rest = sw_skip_prefix(s, "AUTH")) != NULL) {
			sw_buf_add_str(&b, REGISTRY_AUTH);
		} else if ((rest = sw_skip_prefix(s, "SHORT_ID")) != NULL) {
			sw_buf_addf(&b, "%.12s", fixture.digests[0]);
		} else if (*s == '#') {
			char *end;
			size_t n = strtoul(s + 1, &end, 10);

			assert_in_range(n, 1, sw_strv_len(fixture.digests));
			sw_buf_addf(&b, "sha256:%s", fixture.digests[n - 1]);
			rest = end;
		} else {
			sw_buf_add_char(&b, *s);
			rest = s + 1;
		}
		s = rest;
	}
	return sw_buf_take(&b);
}

/* ---- archives and caches ---- */

static int append_to_archive(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)ctx, (void)err;
	assert_true(sw_buf_add(&fixture.archive, p, n));
	return 0;
}

static void make_initial_archive(void)
{
	sw_autofree char *dir = sw_asprintf("%s/files", fixture.tmp_dir),
			 *path = sw_asprintf("%s/a", dir);
	struct img_pack_result r;
	struct sw_error err;

	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(sw_write_file_nosync(path, file_content, strlen(file_content), 0644, &err),
			 0);
	assert_int_equal(img_pack(dir, 0, NULL, append_to_archive, NULL, &r, &err), 0);
}

static size_t tar_entry_size(const char *header)
{
	/* A tar header has the file's size at offset 124, in octal. */
	return TAR_BLOCK + (strtoul(header + 124, NULL, 8) + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK;
}

static void print_archive_contents(void)
{
	sw_buf_add_str(&fixture.result, "archive contents:");
	for (size_t offset = 0;
	     offset + TAR_BLOCK <= fixture.archive.len && fixture.archive.data[offset] != 0;) {
		sw_buf_addf(&fixture.result, " %.100s", fixture.archive.data + offset);
		offset += tar_entry_size(fixture.archive.data + offset);
	}
	sw_buf_add_char(&fixture.result, '\n');
}

static void create_cache(const char *id)
{
	sw_autofree char *caches_dir = sw_asprintf("%s/images/cache", fixture.tmp_dir), *dir = NULL,
			 *file = NULL;
	int fd;

	assert_int_equal(bld_cache_open(caches_dir, id, BLD_SHARED, &dir, &fd, NULL), 0);
	file = sw_asprintf("%s/file", dir);
	assert_int_equal(sw_write_file_nosync(file, id, strlen(id), 0644, NULL), 0);
	bld_cache_close(fd);
}

static void drop_from_archive(const char *name)
{
	size_t offset = 0, size;

	while (!sw_streq(fixture.archive.data + offset, name))
		offset += tar_entry_size(fixture.archive.data + offset);
	size = tar_entry_size(fixture.archive.data + offset);
	memmove(fixture.archive.data + offset, fixture.archive.data + offset + size,
		fixture.archive.len - offset - size);
	fixture.archive.len -= size;
}

/* ---- builds ---- */

static void send_context_listing(struct rpc_stream *s)
{
	Pb__BuildRequest request = PB__BUILD_REQUEST__INIT;
	Pb__BuildEntries entries = PB__BUILD_ENTRIES__INIT;
	Pb__BuildEntry entry = PB__BUILD_ENTRY__INIT, *list[] = {&entry};
	uint8_t digest[32];

	sw_sha256_of(file_content, strlen(file_content), digest);
	entry.path = "a";
	entry.mode = S_IFREG | 0644;
	entry.size = strlen(file_content);
	entry.digest = (ProtobufCBinaryData){sizeof digest, digest};
	entries.entries = list;
	entries.n_entries = 1;
	entries.last = true;
	request.part_case = PB__BUILD_REQUEST__PART_ENTRIES;
	request.entries = &entries;
	assert_true(rpc_stream_send(s, &request.base));
}

static void send_missing_files(struct rpc_stream *s, const Pb__MissingFiles *missing)
{
	for (size_t i = 0; i < missing->n_indexes; i++) {
		Pb__BuildRequest request = PB__BUILD_REQUEST__INIT;
		Pb__BuildFile file = PB__BUILD_FILE__INIT;

		file.context = missing->context;
		file.index = missing->indexes[i];
		file.data = (ProtobufCBinaryData){strlen(file_content), (uint8_t *)file_content};
		file.last_chunk = true;
		request.part_case = PB__BUILD_REQUEST__PART_FILE;
		request.file = &file;
		assert_true(rpc_stream_send(s, &request.base));
		sw_buf_addf(&fixture.result, "the builder asks for file %u\n", missing->indexes[i]);
	}
	if (missing->last)
		rpc_stream_half_close(s);
}

/* ---- calls ---- */

static void stream_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	bool *received_archive = arg;
	const Pb__BuildEvent *event = (const Pb__BuildEvent *)m;
	const ProtobufCBinaryData *data = NULL;

	if (m->descriptor == &pb__image_data__descriptor)
		data = &((const Pb__ImageData *)m)->data;
	else if (m->descriptor == &pb__build_event__descriptor && event->output.len > 0)
		data = &event->output;
	if (data != NULL) {
		if (!*received_archive)
			sw_buf_reset(&fixture.archive);
		*received_archive = true;
		(void)!append_to_archive(NULL, data->data, data->len, NULL);
	} else if (m->descriptor == &pb__build_event__descriptor && event->missing_files != NULL) {
		send_missing_files(s, event->missing_files);
	} else {
		msg_text_append(m, &fixture.result);
		sw_buf_add_char(&fixture.result, '\n');
	}
}

static void stream_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	const bool *received_archive = arg;

	(void)s;
	if (*received_archive)
		print_archive_contents();
	if (status->code != 0)
		sw_buf_addf(&fixture.result, "! %s %s\n", sw_code_name(status->code), status->msg);
	fixture.call_ended = true;
}

static void mark_close_finished(void *arg)
{
	(void)arg;
	fixture.close_finished = true;
}

static void call_on_timeout(uv_timer_t *t)
{
	(void)t;
	fprintf(stderr, "a call took more than %d ms\n", TIMEOUT_MS);
	abort();
}

static const struct rpc_method peer_methods[] = {
	{"/swarm.v1.Peer/Resolve", &pb__resolve_request__descriptor, &pb__resolve_reply__descriptor,
	 RPC_UNARY, RPC_ROLE_LOCAL, RPC_NOT_ROUTED, resolve_on_call},
	{0},
};

static const struct rpc_method *find_method(const char *name)
{
	static const struct rpc_method *const tables[] = {local_methods, local_image_methods,
							  peer_methods};

	for (size_t i = 0; i < SW_COUNT(tables); i++)
		for (const struct rpc_method *m = tables[i]; m->path != NULL; m++)
			if (sw_streq(strrchr(m->path, '/') + 1, name))
				return m;
	fail_msg("no such method: %s", name);
	return NULL;
}

/* ---- fakes for the rest of the agent ---- */

size_t tasks_count(const struct tasks *t)
{
	return tasks_count_running(t) + 1;
}

size_t tasks_count_running(const struct tasks *t)
{
	(void)t;
	return 3;
}

static int fake_rejoin(void *arg, char *const *managers, struct sw_error *err)
{
	(void)arg;
	sw_buf_add_str(&fixture.result, "the node rejoins through");
	for (; *managers != NULL; managers++)
		sw_buf_addf(&fixture.result, " %s", *managers);
	sw_buf_add_char(&fixture.result, '\n');
	return fixture.identity.role == PB__NODE_ROLE__WORKER
		       ? 0
		       : sw_fail(err, SW_EPRECOND, "not a worker");
}

static void fake_leave(void *arg, void (*cb)(void *cb_arg), void *cb_arg)
{
	(void)arg;
	sw_buf_add_str(&fixture.result, "the node leaves\n");
	cb(cb_arg);
}

static void fake_stop(void *arg, void (*cb)(void *cb_arg), void *cb_arg)
{
	(void)arg;
	sw_buf_add_str(&fixture.result, "the node stops\n");
	cb(cb_arg);
}

static int fake_unlock(void *arg, const char *key, struct sw_error *err)
{
	(void)arg, (void)err;
	fixture.identity.locked = !sw_streq(key, "correct");
	return 0;
}

static Pb__NodeDescription *fake_describe(void *arg)
{
	(void)arg;
	return msg_text_read(&pb__node_description__descriptor, "hostname: n1");
}

static void set_node_state(const char *name)
{
	fixture.identity.locked = sw_streq(name, "LOCKED");
	fixture.identity.node_stopped = sw_streq(name, "STOPPED");
	fixture.identity.leaving = fixture.identity.node_stopped || sw_streq(name, "LEAVING");
	fixture.identity.cert = fixture.identity.locked ? NULL : (char *)"a certificate";
	fixture.identity.node_id = 7;
	fixture.identity.role =
		sw_streq(name, "MANAGER") ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
}

/* ---- running a transcript line ---- */

static void send_request(struct rpc_stream *s, const struct rpc_method *m, const char *text)
{
	ProtobufCMessage *request = msg_text_read(m->request_type, text);

	if (m->request_type == &pb__image_load_request__descriptor)
		((Pb__ImageLoadRequest *)request)->data = (ProtobufCBinaryData){
			fixture.archive.len, sw_memdup(fixture.archive.data, fixture.archive.len)};
	assert_true(rpc_stream_send(s, request));
	msg_free(request);
	if (m->request_type == &pb__build_request__descriptor)
		send_context_listing(s);
	else
		rpc_stream_half_close(s);
}

static void run_line(struct transcript *t, const char *line)
{
	static const struct rpc_stream_ops ops = {.on_message = stream_on_message,
						  .on_end = stream_on_end};
	const struct rpc_channel_options o = {.address = fixture.socket_address};
	sw_autofree char *method_name = NULL, *text = expand_placeholders(line), *masked = NULL;
	struct rpc_channel *channel;
	const char *call = sw_skip_prefix(text, "$ ");
	const struct rpc_method *m;
	bool received_archive = false;

	if (call == NULL) {
		if (sw_skip_prefix(text, "drop-from-archive ") != NULL)
			drop_from_archive(sw_skip_prefix(text, "drop-from-archive "));
		else if (sw_skip_prefix(text, "pin ") != NULL)
			img_store_pin(fixture.images_env.store, sw_skip_prefix(text, "pin "));
		else if (sw_skip_prefix(text, "unpin ") != NULL)
			img_store_unpin(fixture.images_env.store, sw_skip_prefix(text, "unpin "));
		else if (sw_skip_prefix(text, "create-cache ") != NULL)
			create_cache(sw_skip_prefix(text, "create-cache "));
		else
			set_node_state(sw_skip_prefix(text, "state "));
		return;
	}
	uv_update_time(&fixture.loop);
	uv_timer_start(&fixture.timeout_timer, call_on_timeout, TIMEOUT_MS, 0);
	channel = rpc_channel_new(&fixture.loop, &o);
	method_name = sw_strndup(call, strcspn(call, " "));
	m = find_method(method_name);
	fixture.call_ended = fixture.close_finished = false;
	send_request(rpc_call(channel, m, TIMEOUT_MS / 2, &ops, &received_archive), m,
		     call + strlen(method_name));
	while (!fixture.call_ended)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	rpc_channel_close(channel, mark_close_finished, NULL);
	while (!fixture.close_finished)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	masked = mask_varying_values(sw_buf_str(&fixture.result));
	transcript_add_result(t, "", masked);
	sw_buf_reset(&fixture.result);
}

/* ---- the tests ---- */

static void begin_file(const char *file)
{
	(void)file;
}

static void image_calls_behave_as_in_their_transcripts(void **state)
{
	static const struct transcript_ops ops = {.begin = begin_file, .run = run_line};

	(void)state;
	assert_int_equal(transcript_replay_dir("node", &ops), 0);
}

static void start_server(void)
{
	const struct rpc_method_table tables[] = {{local_methods, &fixture.local_env},
						  {local_image_methods, &fixture.images_env},
						  {peer_methods, &fixture.images_env},
						  {0}};
	const struct rpc_server_options o = {.tables = tables};
	struct sw_error err;

	fixture.server = rpc_server_new(&fixture.loop, &o);
	assert_int_equal(rpc_server_listen_unix(fixture.server,
						strchr(fixture.socket_address, ':') + 1, 0600,
						&err),
			 0);
}

static int setup(void **state)
{
	const struct session_env session_env = {.loop = &fixture.loop,
						.rand = &fixture.rand,
						.identity = &fixture.identity,
						.tls = &fixture.tls};
	struct img_puller_options puller_options = {0};
	struct peers_env peers_env = {.loop = &fixture.loop, .tls = &fixture.tls};
	struct image_gc_env gc_env = {.loop = &fixture.loop};
	sw_autofree char *store_dir = NULL, *volumes_dir = NULL, *volume_data_dir = NULL;
	static struct join_env join_env;
	struct sw_error err;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: unpacking image layers needs root\n");
		exit(77); /* CTest counts this as skipped */
	}
	uv_loop_init(&fixture.loop);
	uv_timer_init(&fixture.loop, &fixture.timeout_timer);
	strcpy(fixture.tmp_dir, "/tmp/test_node_images.XXXXXX");
	if (mkdtemp(fixture.tmp_dir) == NULL)
		return -1;
	snprintf(fixture.socket_address, sizeof fixture.socket_address, "unix:%s/sock",
		 fixture.tmp_dir);
	fixture.archive.max = fixture.result.max = MAX_BYTES;
	memset(file_content, '#', sizeof file_content - 1);
	for (size_t i = 3; i < sizeof file_content - 1; i += 50)
		file_content[i] = '\n';
	memcpy(file_content, "one", 3);
	make_initial_archive();
	fixture.registry_address = registry_start();
	fixture.registry_host = (struct img_registry_host){.host = (char *)fixture.registry_address,
							   .auth = REGISTRY_AUTH};
	fixture.registries =
		(struct img_registry_config){.hosts = &fixture.registry_host, .n_hosts = 1};
	store_dir = sw_asprintf("%s/images", fixture.tmp_dir);
	volumes_dir = sw_asprintf("%s/volumes", fixture.tmp_dir);
	fixture.images_env = (struct images_env){.loop = &fixture.loop,
						 .registries = &fixture.registries,
						 .state_dir = fixture.tmp_dir,
						 .run_dir = fixture.tmp_dir,
						 .net = &fixture.net,
						 .runtime = "/bin/false",
						 .shim = "/bin/false",
						 .cgroup_parent = "none"};
	assert_int_equal(img_store_open(store_dir, &fixture.images_env.store, &err), 0);
	gc_env.session = peers_env.session = fixture.session = session_new(&session_env);
	gc_env.store = peers_env.store = fixture.images_env.store;
	gc_env.state_dir = fixture.tmp_dir;
	fixture.local_env = (struct local_env){.loop = &fixture.loop,
					       .identity = &fixture.identity,
					       .session = fixture.session,
					       .join = &join_env,
					       .rejoin = fake_rejoin,
					       .describe_node = fake_describe,
					       .unlock = fake_unlock,
					       .stop = fake_stop,
					       .leave = fake_leave};
	fixture.identity.managers = sw_strv_split("m:1 m:2", ' ');
	join_env = (struct join_env){.loop = &fixture.loop, .identity = &fixture.identity};
	assert_int_equal(vol_store_open(volumes_dir, &fixture.local_env.volumes, &err), 0);
	volume_data_dir = sw_asprintf("%s/data/_data", volumes_dir);
	assert_int_equal(sw_mkdir_p(volume_data_dir, 0755, &err), 0);
	fixture.images_env.peers = peers_new(&peers_env);
	fixture.images_env.gc = image_gc_new(&gc_env);
	puller_options.registries = fixture.registries;
	fixture.images_env.puller =
		img_puller_new(&fixture.loop, fixture.images_env.store, &puller_options);
	start_server();
	return 0;
}

/*
 * The loop cannot be closed, because the session, `images_env.peers` and the image garbage
 * collector are never freed.
 */
static int teardown(void **state)
{
	sw_autofree char *secrets_dir = sw_asprintf("%s/build/secrets", fixture.tmp_dir);
	struct sw_error err;

	(void)state;
	fixture.close_finished = false;
	rpc_server_close(fixture.server, 0, mark_close_finished, NULL);
	while (!fixture.close_finished)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	fixture.close_finished = false;
	img_puller_close(fixture.images_env.puller, mark_close_finished, NULL);
	while (!fixture.close_finished)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	registry_stop();
	/* The store stays open, as in the agent, because the garbage collector may be using it. */
	sw_strv_free(fixture.digests);
	sw_buf_fini(&fixture.archive);
	sw_buf_fini(&fixture.result);
	umount2(secrets_dir, MNT_DETACH);
	return sw_remove_tree(fixture.tmp_dir, &err);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(image_calls_behave_as_in_their_transcripts),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, setup, teardown);
}
