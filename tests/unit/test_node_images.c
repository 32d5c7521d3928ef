// links: agent
// with: lib/msg_text.c lib/registry.c lib/transcript.c
/*
 * Calls on an agent's socket that manage the node's images, volumes and cluster membership, with a
 * fake registry (lib/registry.h). In the transcripts in data/node (lib/transcript.h) a line "$
 * ImageTag source: "a"" is a call, and below it are its replies, or "! CODE message".
 *
 * Archives in replies are kept, and the next ImageLoad sends the last one. The initial archive
 * contains the file "a" ("one") and also serves as the build context. HOST is the registry's
 * address, AUTH its credentials, and #1 the first digest that appeared. "drop NAME" removes a file
 * from the kept archive, and "be WORKER" or "be MANAGER" puts the node into a cluster. "be" also
 * accepts LOCKED, LEAVING or STOPPED. "cache ID" leaves a small cache folder, as RUN
 * --mount=type=cache does. "pin ID" and "unpin ID" mark an image as used by a container, or not.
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

enum { LIMIT_MS = 20000, MAX_BYTES = 1 << 20, DIGEST_DIGITS = 64, TAR_BLOCK = 512 };

static char content[300000]; /* too large for one message */

static struct {
	uv_loop_t loop;
	uv_timer_t timeout; /* restarted for each call */
	char top[40], address[80];
	const char *registry;
	struct rpc_server *server;
	struct identity id;
	struct rpc_tls *tls;
	struct net *net;
	struct sw_rand rand;
	struct session *session; /* never started, so no manager is notified */
	struct images_env env;
	struct local_env local;
	struct img_registry_host host;
	struct img_registries registries;
	char **digests;
	struct sw_buf archive, result;
	bool ended, closed;
} w;

/* ---- placeholders for values that vary ---- */

static unsigned digest_number(const char *digest)
{
	unsigned n = 0;

	while (w.digests != NULL && w.digests[n] != NULL && !sw_streq(w.digests[n], digest))
		n++;
	if (w.digests == NULL || w.digests[n] == NULL)
		w.digests = sw_strv_add(w.digests, digest);
	return n + 1;
}

static char *mask_varying(const char *s)
{
	static const char *const numbers[] = {"created_ms: ", "size: ", "bytes: "};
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
			sw_buf_adds(&b, "#…"); /* compressed digests vary by library */
			s = rest + 12;
		} else if ((rest = sw_skip_prefix(s, " ms: ")) != NULL) {
			/* The whole field is dropped, because it is absent when it is 0. */
			s = rest + strspn(rest, "0123456789");
		} else if ((rest = sw_skip_prefix(s, w.registry)) != NULL) {
			sw_buf_adds(&b, "HOST");
			s = rest;
		} else if ((rest = sw_skip_prefix(s, "amd64")) != NULL ||
			   (rest = sw_skip_prefix(s, "arm64")) != NULL) {
			sw_buf_adds(&b, "ARCH");
			s = rest;
		} else if (sw_skip_prefix(s, "20") != NULL && strspn(s, "0123456789-:.TZ") >= 20) {
			sw_buf_adds(&b, "TIME");
			s += strspn(s, "0123456789-:.TZ");
		} else {
			size_t n = 1;

			for (size_t i = 0; i < SW_COUNT(numbers); i++)
				if (sw_skip_prefix(s, numbers[i]) != NULL)
					n = strlen(numbers[i]);
			sw_buf_add(&b, s, n);
			s += n;
			if (n > 1) {
				sw_buf_adds(&b, "…");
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
			sw_buf_adds(&b, w.registry);
		} else if ((rest = sw_skip_prefix(s, "AUTH")) != NULL) {
			sw_buf_adds(&b, REGISTRY_AUTH);
		} else if (*s == '#') {
			char *end;
			size_t n = strtoul(s + 1, &end, 10);

			assert_in_range(n, 1, sw_strv_len(w.digests));
			sw_buf_addf(&b, "sha256:%s", w.digests[n - 1]);
			rest = end;
		} else {
			sw_buf_addc(&b, *s);
			rest = s + 1;
		}
		s = rest;
	}
	return sw_buf_take(&b);
}

/* ---- archives ---- */

static int append_to_archive(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)ctx, (void)err;
	assert_true(sw_buf_add(&w.archive, p, n));
	return 0;
}

static void make_archive(void)
{
	sw_autofree char *dir = sw_asprintf("%s/files", w.top), *path = sw_asprintf("%s/a", dir);
	struct img_pack_result r;
	struct sw_error err;

	assert_int_equal(mkdir(dir, 0755), 0);
	assert_int_equal(sw_write_file_nosync(path, content, strlen(content), 0644, &err), 0);
	assert_int_equal(img_pack(dir, 0, NULL, append_to_archive, NULL, &r, &err), 0);
}

static size_t entry_size(const char *head)
{
	/* A tar header has the file's size at offset 124, in octal. */
	return TAR_BLOCK + (strtoul(head + 124, NULL, 8) + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK;
}

static void put_archive(void)
{
	sw_buf_adds(&w.result, "an archive with");
	for (size_t offset = 0;
	     offset + TAR_BLOCK <= w.archive.len && w.archive.data[offset] != 0;) {
		sw_buf_addf(&w.result, " %.100s", w.archive.data + offset);
		offset += entry_size(w.archive.data + offset);
	}
	sw_buf_addc(&w.result, '\n');
}

static void add_cache(const char *id)
{
	sw_autofree char *caches = sw_asprintf("%s/images/cache", w.top), *dir = NULL, *file = NULL;
	int fd;

	assert_int_equal(bld_cache_open(caches, id, BLD_SHARED, &dir, &fd, NULL), 0);
	file = sw_asprintf("%s/file", dir);
	assert_int_equal(sw_write_file_nosync(file, id, strlen(id), 0644, NULL), 0);
	bld_cache_close(fd);
}

static void drop_file(const char *name)
{
	size_t offset = 0, n;

	while (!sw_streq(w.archive.data + offset, name))
		offset += entry_size(w.archive.data + offset);
	n = entry_size(w.archive.data + offset);
	memmove(w.archive.data + offset, w.archive.data + offset + n, w.archive.len - offset - n);
	w.archive.len -= n;
}

/* ---- builds ---- */

static void send_entries(struct rpc_stream *s)
{
	Pb__BuildRequest m = PB__BUILD_REQUEST__INIT;
	Pb__BuildEntries all = PB__BUILD_ENTRIES__INIT;
	Pb__BuildEntry a = PB__BUILD_ENTRY__INIT, *list[] = {&a};
	uint8_t digest[32];

	sw_sha256_of(content, strlen(content), digest);
	a.path = "a";
	a.mode = S_IFREG | 0644;
	a.size = strlen(content);
	a.digest = (ProtobufCBinaryData){sizeof digest, digest};
	all.entries = list;
	all.n_entries = 1;
	all.last = true;
	m.part_case = PB__BUILD_REQUEST__PART_ENTRIES;
	m.entries = &all;
	assert_true(rpc_stream_send(s, &m.base));
}

static void send_needed(struct rpc_stream *s, const Pb__BuildNeed *need)
{
	for (size_t i = 0; i < need->n_index; i++) {
		Pb__BuildRequest m = PB__BUILD_REQUEST__INIT;
		Pb__BuildFile f = PB__BUILD_FILE__INIT;

		f.context = need->context;
		f.index = need->index[i];
		f.data = (ProtobufCBinaryData){strlen(content), (uint8_t *)content};
		f.end = true;
		m.part_case = PB__BUILD_REQUEST__PART_FILE;
		m.file = &f;
		assert_true(rpc_stream_send(s, &m.base));
		sw_buf_addf(&w.result, "asks for file %u\n", need->index[i]);
	}
	if (need->last)
		rpc_stream_half_close(s);
}

/* ---- calls ---- */

static void stream_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__BuildEvent *event = (const Pb__BuildEvent *)m;
	const ProtobufCBinaryData *data = NULL;

	if (m->descriptor == &pb__image_data__descriptor)
		data = &((const Pb__ImageData *)m)->data;
	else if (m->descriptor == &pb__build_event__descriptor && event->output.len > 0)
		data = &event->output;
	if (data != NULL) {
		if (!*(bool *)arg)
			sw_buf_reset(&w.archive);
		*(bool *)arg = true;
		(void)!append_to_archive(NULL, data->data, data->len, NULL);
	} else if (m->descriptor == &pb__build_event__descriptor && event->need != NULL) {
		send_needed(s, event->need);
	} else {
		msg_text_put(m, &w.result);
		sw_buf_addc(&w.result, '\n');
	}
}

static void stream_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	if (*(bool *)arg)
		put_archive();
	if (status->code != 0)
		sw_buf_addf(&w.result, "! %s %s\n", sw_code_name(status->code), status->msg);
	w.ended = true;
}

static void handle_on_closed(void *arg)
{
	(void)arg;
	w.closed = true;
}

static void call_on_timeout(uv_timer_t *t)
{
	(void)t;
	fprintf(stderr, "a call took more than %d ms\n", LIMIT_MS);
	abort();
}

static const struct rpc_method peer_methods[] = {
	{"/swarm.v1.Peer/Resolve", &pb__resolve_request__descriptor, &pb__resolve_reply__descriptor,
	 RPC_UNARY, RPC_ROLE_LOCAL, RPC_ANY_MANAGER, resolve_on_call},
	{0},
};

static const struct rpc_method *method_of(const char *name)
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

/* ---- the cluster ---- */

size_t tasks_count(const struct tasks *t)
{
	return tasks_count_running(t) + 1;
}

size_t tasks_count_running(const struct tasks *t)
{
	(void)t;
	return 3;
}

static int rejoin(void *arg, char *const *managers, struct sw_error *err)
{
	(void)arg;
	sw_buf_adds(&w.result, "looks for");
	for (; *managers != NULL; managers++)
		sw_buf_addf(&w.result, " %s", *managers);
	sw_buf_addc(&w.result, '\n');
	return w.id.role == PB__NODE_ROLE__WORKER ? 0 : sw_fail(err, SW_EPRECOND, "it leads");
}

static void leave(void *arg, void (*cb)(void *cb_arg), void *cb_arg)
{
	(void)arg;
	sw_buf_adds(&w.result, "leaves\n");
	cb(cb_arg);
}

static void stop(void *arg, void (*cb)(void *cb_arg), void *cb_arg)
{
	(void)arg;
	sw_buf_adds(&w.result, "stops\n");
	cb(cb_arg);
}

static int unlock(void *arg, const char *key, struct sw_error *err)
{
	(void)arg, (void)err;
	w.id.locked = !sw_streq(key, "right");
	return 0;
}

static Pb__NodeDescription *describe(void *arg)
{
	(void)arg;
	return msg_text_read(&pb__node_description__descriptor, "hostname: n1");
}

static void set_role(const char *role)
{
	w.id.locked = sw_streq(role, "LOCKED");
	w.id.stopped = sw_streq(role, "STOPPED");
	w.id.leaving = w.id.stopped || sw_streq(role, "LEAVING");
	w.id.cert = w.id.locked ? NULL : (char *)"a certificate";
	w.id.node_id = 7;
	w.id.role = sw_streq(role, "MANAGER") ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
}

static void send_request(struct rpc_stream *s, const struct rpc_method *m, const char *text)
{
	ProtobufCMessage *request = msg_text_read(m->in, text);

	if (m->in == &pb__image_load_request__descriptor)
		((Pb__ImageLoadRequest *)request)->data = (ProtobufCBinaryData){
			w.archive.len, sw_memdup(w.archive.data, w.archive.len)};
	assert_true(rpc_stream_send(s, request));
	msg_free(request);
	if (m->in == &pb__build_request__descriptor)
		send_entries(s);
	else
		rpc_stream_half_close(s);
}

static void run_line(struct transcript *t, const char *line)
{
	static const struct rpc_stream_ops ops = {.on_message = stream_on_message,
						  .on_end = stream_on_end};
	const struct rpc_channel_options o = {.address = w.address};
	sw_autofree char *name = NULL, *text = expand_placeholders(line), *masked = NULL;
	struct rpc_channel *channel;
	const char *words = sw_skip_prefix(text, "$ ");
	const struct rpc_method *m;
	bool has_archive = false;

	if (words == NULL) {
		if (sw_skip_prefix(text, "drop ") != NULL)
			drop_file(sw_skip_prefix(text, "drop "));
		else if (sw_skip_prefix(text, "pin ") != NULL)
			img_store_pin(w.env.store, sw_skip_prefix(text, "pin "));
		else if (sw_skip_prefix(text, "unpin ") != NULL)
			img_store_unpin(w.env.store, sw_skip_prefix(text, "unpin "));
		else if (sw_skip_prefix(text, "cache ") != NULL)
			add_cache(sw_skip_prefix(text, "cache "));
		else
			set_role(sw_skip_prefix(text, "be "));
		return;
	}
	uv_update_time(&w.loop);
	uv_timer_start(&w.timeout, call_on_timeout, LIMIT_MS, 0);
	channel = rpc_channel_new(&w.loop, &o);
	name = sw_strndup(words, strcspn(words, " "));
	m = method_of(name);
	w.ended = w.closed = false;
	send_request(rpc_call(channel, m, LIMIT_MS / 2, &ops, &has_archive), m,
		     words + strlen(name));
	while (!w.ended)
		uv_run(&w.loop, UV_RUN_ONCE);
	rpc_channel_close(channel, handle_on_closed, NULL);
	while (!w.closed)
		uv_run(&w.loop, UV_RUN_ONCE);
	masked = mask_varying(sw_buf_str(&w.result));
	transcript_put(t, "", masked);
	sw_buf_reset(&w.result);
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
	assert_int_equal(transcripts_replay("node", &ops), 0);
}

static void start_server(void)
{
	const struct rpc_table tables[] = {{local_methods, &w.local},
					   {local_image_methods, &w.env},
					   {peer_methods, &w.env},
					   {0}};
	const struct rpc_server_options o = {.tables = tables};
	struct sw_error err;

	w.server = rpc_server_new(&w.loop, &o);
	assert_int_equal(rpc_server_listen_unix(w.server, strchr(w.address, ':') + 1, 0600, &err),
			 0);
}

static int setup(void **state)
{
	const struct session_env session = {
		.loop = &w.loop, .rand = &w.rand, .id = &w.id, .tls = &w.tls};
	struct img_puller_options puller = {0};
	struct peers_env peers = {.loop = &w.loop, .tls = &w.tls};
	struct image_gc_env gc = {.loop = &w.loop};
	sw_autofree char *store = NULL, *volumes = NULL, *volume = NULL;
	static struct join_env join;
	struct sw_error err;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: layers need root\n");
		exit(77);
	}
	uv_loop_init(&w.loop);
	uv_timer_init(&w.loop, &w.timeout);
	strcpy(w.top, "/tmp/test_node_images.XXXXXX");
	if (mkdtemp(w.top) == NULL)
		return -1;
	snprintf(w.address, sizeof w.address, "unix:%s/sock", w.top);
	w.archive.max = w.result.max = MAX_BYTES;
	memset(content, '#', sizeof content - 1);
	for (size_t i = 3; i < sizeof content - 1; i += 50)
		content[i] = '\n';
	memcpy(content, "one", 3);
	make_archive();
	w.registry = registry_start();
	w.host = (struct img_registry_host){.host = (char *)w.registry, .auth = REGISTRY_AUTH};
	w.registries = (struct img_registries){.hosts = &w.host, .n_hosts = 1};
	store = sw_asprintf("%s/images", w.top);
	volumes = sw_asprintf("%s/volumes", w.top);
	w.env = (struct images_env){.loop = &w.loop,
				    .registries = &w.registries,
				    .state_dir = w.top,
				    .run_dir = w.top,
				    .net = &w.net,
				    .runtime = "/bin/false",
				    .shim = "/bin/false",
				    .cgroup_parent = "none"};
	assert_int_equal(img_store_open(store, &w.env.store, &err), 0);
	gc.session = peers.session = w.session = session_new(&session);
	gc.store = peers.store = w.env.store;
	gc.state_dir = w.top;
	w.local = (struct local_env){.loop = &w.loop,
				     .id = &w.id,
				     .session = w.session,
				     .join = &join,
				     .rejoin = rejoin,
				     .describe = describe,
				     .unlock = unlock,
				     .stop = stop,
				     .leave = leave};
	w.id.managers = sw_strv_split("m:1 m:2", ' ');
	join = (struct join_env){.loop = &w.loop, .id = &w.id};
	assert_int_equal(vol_open(volumes, &w.local.volumes, &err), 0);
	volume = sw_asprintf("%s/data/_data", volumes);
	assert_int_equal(sw_mkdir_p(volume, 0755, &err), 0);
	w.env.peers = peers_new(&peers);
	w.env.gc = image_gc_new(&gc);
	puller.registries = w.registries;
	w.env.puller = img_puller_new(&w.loop, w.env.store, &puller);
	start_server();
	return 0;
}

/* The session, peers and the image garbage collector are never freed, so the loop stays open. */
static int teardown(void **state)
{
	sw_autofree char *secrets = sw_asprintf("%s/build/secrets", w.top);
	struct sw_error err;

	(void)state;
	w.closed = false;
	rpc_server_close(w.server, 0, handle_on_closed, NULL);
	while (!w.closed)
		uv_run(&w.loop, UV_RUN_ONCE);
	w.closed = false;
	img_puller_close(w.env.puller, handle_on_closed, NULL);
	while (!w.closed)
		uv_run(&w.loop, UV_RUN_ONCE);
	registry_stop();
	/* The store stays open, as in the agent: the garbage collector's thread may be using it. */
	sw_strv_free(w.digests);
	sw_buf_fini(&w.archive);
	sw_buf_fini(&w.result);
	umount2(secrets, MNT_DETACH);
	return sw_remove_tree(w.top, &err);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(image_calls_behave_as_in_their_transcripts),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, setup, teardown);
}
