// links: cli
// with: lib/msg_text.c
/*
 * Tests swarmctl's RPC client, and the commands that depend on its timers. The RPC layer is a fake.
 * During a call, each iteration of the event loop advances the clocks by a millisecond.
 */
#include "base/fs.h"
#include "base/listen.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/context.h"
#include "cli/command.h"
#include "cli/dashboard/dashboard.h"
#include "cli/image/build.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/pki/pki.h"
#include "proto/rpc/link.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/frozen_time.h"
#include "tests/unit/loop_time.h"

#include <openssl/sha.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#pragma GCC diagnostic ignored "-Wunused-parameter" /* most fakes ignore their parameters */

enum { MESSAGE_SIZE = 64 << 10 };

static char dir[] = "/tmp/test_client.XXXXXX";
static struct client *client;
static struct sw_error error;
static const Pb__Empty empty = PB__EMPTY__INIT;

/* The remote end of every call. The test specifies replies in the format of lib/msg_text.h. */
static struct rpc_stream {
	/* These are set by the test. */
	unsigned duration_ms; /* how long each call lasts, unless it is canceled */
	const char *reply;    /* sent once in each call */
	/*
	 * If this is set, the first call sends it instead of `reply`, and then fails with
	 * SW_ENOTLEADER.
	 */
	const char *first_reply;
	unsigned reply_after_ms;   /* how far into the call the reply is sent */
	const char *resolve_reply; /* the reply to the ImageResolve method */
	const char *quorum_reply;  /* the reply to the Quorum method, or NULL to fail */
	int code;                  /* the status of each call */
	bool refuses_messages;
	/* If set, this is a builder. Its time stands still until it has the list of files; then this runs. */
	const char *command_after_list;
	bool has_sent_paths;
	/* These are recorded by the fakes. */
	struct rpc_channel_options options;
	uint64_t timeout_ms;
	unsigned n_calls, elapsed_ms, n_quorum_calls, n_sent, n_half_closes, n_cancels;
	uv_idle_t idle;
	const struct rpc_method *method;
	const struct rpc_stream_ops *ops;
	void *arg;
} peer;

int usleep(useconds_t us)
{
	fake_now_ms += us / 1000;
	return 0;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *options)
{
	static char address[200];

	snprintf(address, sizeof address, "%s", options->address);
	peer.options = *options;
	peer.options.address = address;
	return (struct rpc_channel *)loop;
}

struct rpc_link rpc_channel_link(const struct rpc_channel *c)
{
	return (struct rpc_link){0};
}

void rpc_channel_probe(struct rpc_channel *c)
{
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
}

/* The client uses rpc_call_unary only for the Quorum method, which lists unreachable managers. */
void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
		    void *arg)
{
	sw_automsg ProtobufCMessage *reply =
		peer.quorum_reply ? msg_text_read(m->reply_type, peer.quorum_reply) : NULL;

	assert_ptr_equal(c, peer.idle.loop);
	assert_int_equal(timeout_ms, 1000);
	peer.n_quorum_calls++;
	cb(reply, &(struct sw_error){.code = reply != NULL ? 0 : SW_ETIMEOUT}, arg);
}

/* The list is the third message, after the start and the query for paths. */
static bool is_waiting_for_list(void)
{
	if (peer.command_after_list == NULL)
		return false;
	if (peer.n_sent == 2 && !peer.has_sent_paths) {
		sw_automsg ProtobufCMessage *paths =
			msg_text_read(peer.method->reply_type, "paths { paths { } }");

		peer.has_sent_paths = true;
		peer.ops->on_message(&peer, paths, peer.arg);
	}
	if (peer.n_sent == 3) {
		assert_int_equal(system(take_ptr(&peer.command_after_list)), 0);
		peer.n_sent = 0;
	}
	return true;
}

static void peer_on_idle(uv_idle_t *h)
{
	bool fails_as_not_leader = peer.first_reply != NULL && peer.n_calls == 1;
	const char *text = fails_as_not_leader ? peer.first_reply : peer.reply;
	struct sw_error status = {.code = fails_as_not_leader ? SW_ENOTLEADER : peer.code};

	if (peer.method == &cli_methods[METHOD_ImageResolve])
		text = peer.resolve_reply;
	frozen_at_ms++; /* libuv's clock */
	fake_now_ms++;  /* the clocks of base/clock.h */
	if (is_waiting_for_list())
		return;
	if (peer.elapsed_ms++ == peer.reply_after_ms && text != NULL) {
		sw_automsg ProtobufCMessage *reply = msg_text_read(peer.method->reply_type, text);

		peer.ops->on_message(&peer, reply, peer.arg);
	}
	if (peer.n_cancels == 0 && peer.elapsed_ms < peer.duration_ms)
		return;
	uv_close((uv_handle_t *)h, NULL);
	if (peer.n_cancels > 0)
		status.code = SW_ECANCELED;
	peer.ops->on_end(&peer, &status, peer.arg);
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	assert_true(++peer.n_calls < 200);
	peer.method = m;
	peer.ops = ops;
	peer.arg = arg;
	peer.timeout_ms = timeout_ms;
	peer.elapsed_ms = 0;
	uv_update_time((uv_loop_t *)c);
	uv_idle_init((uv_loop_t *)c, &peer.idle);
	uv_idle_start(&peer.idle, peer_on_idle);
	return &peer;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	assert_true(++s->n_sent < 200);
	return !s->refuses_messages;
}

/* The queue never drains. */
size_t rpc_stream_queued_bytes(const struct rpc_stream *s)
{
	return (size_t)s->n_sent * MESSAGE_SIZE;
}

uint32_t rpc_stream_peer_release(const struct rpc_stream *s)
{
	(void)s;
	return newest_supported_format;
}

/* No command under test calls this, but the linker needs it. */
void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	abort();
}

void rpc_stream_set_paused(struct rpc_stream *s, bool paused)
{
}

void rpc_stream_half_close(struct rpc_stream *s)
{
	s->n_half_closes++;
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	s->n_cancels++;
}

int cli_find_task_and_connect(struct cli *cli, const char *task_ref, Pb__TaskLocation *ret,
			      struct rpc_channel **ret_channel, uv_loop_t **ret_loop,
			      struct sw_error *err)
{
	return client_connect_manager(client, ret_channel, ret_loop, err);
}

static int run_command(const char *line)
{
	sw_autostrv char **words = sw_strv_split(line, ' ');

	return cli_main((int)sw_strv_len(words), words);
}

static int run_streaming_call(enum cli_method m, struct client_stream_ops ops, void *arg)
{
	return client_call_streaming(client, m, ops.next != NULL ? NULL : &empty.base, &ops, arg,
				     &error);
}

/* Replaces the client. `context` is the name of a saved remote connection, or NULL. */
static void reconnect(const char *run_dir, const char *context)
{
	client_free(client);
	assert_int_equal(client_new(&(struct client_options){run_dir, context}, &client, &error),
			 0);
}

/* ---- connecting ---- */

/*
 * With `fail_fast`, a call fails as soon as an attempt to connect fails. Info is a method of the
 * agent, and List is a method of the manager.
 */
static void only_calls_to_the_agent_fail_fast(void **state)
{
	assert_int_equal(run_streaming_call(METHOD_Info, (struct client_stream_ops){0}, NULL), 0);
	assert_true(peer.options.fail_fast);
	assert_int_equal(run_streaming_call(METHOD_List, (struct client_stream_ops){0}, NULL), 0);
	assert_false(peer.options.fail_fast);
}

static void the_client_waits_five_seconds_for_a_manager_to_start(void **state)
{
	uint64_t start_ms = fake_now_ms;

	/* The run directory named "starting" contains the agent's socket, but no manager socket. */
	reconnect("starting", NULL);
	peer.reply = "in_cluster: true role: MANAGER";
	assert_int_equal(run_streaming_call(METHOD_List, (struct client_stream_ops){0}, NULL),
			 SW_EUNAVAIL);
	assert_non_null(strstr(error.msg, "it may be starting"));
	assert_in_range(fake_now_ms - start_ms, 5000, 5052);
	peer = (struct rpc_stream){.reply = "role: MANAGER"};
	assert_int_equal(run_streaming_call(METHOD_List, (struct client_stream_ops){0}, NULL),
			 SW_EPRECOND);
	assert_int_equal(peer.n_calls, 1);
}

static void the_error_for_an_inaccessible_socket_suggests_running_as_root(void **state)
{
	static const enum cli_method methods[] = {METHOD_Info, METHOD_List};

	if (seteuid(65534) != 0) /* the user "nobody" */
		skip();
	for (size_t i = 0; i < SW_COUNT(methods); i++) {
		assert_int_equal(
			run_streaming_call(methods[i], (struct client_stream_ops){0}, NULL),
			SW_EDENIED);
		assert_non_null(strstr(error.msg, "run this command as root"));
	}
}

static void expect_new_channel(size_t attempt, const char *address, const char *expected_name)
{
	sw_autofree char *name = NULL;

	assert_non_null(client_new_channel(client, attempt, &name));
	assert_string_equal(name, expected_name);
	assert_string_equal(peer.options.address, address);
	assert_int_equal(peer.options.tls == NULL, sw_skip_prefix(address, "unix:") != NULL);
	assert_int_equal(peer.options.connect_timeout_ms, 4000);
	assert_true(peer.options.fail_fast);
}

/* Each manager is slow, and says that it misses the others. Only the search's outcome tells. */
static bool search_warns_of_lost_quorum(int code)
{
	char printed[256] = "";
	FILE *f = fmemopen(printed, sizeof printed, "w");
	struct rpc_channel *channel;
	uv_loop_t *loop;

	reconnect(dir, "ann");
	peer = (struct rpc_stream){
		.duration_ms = 2010, .quorum_reply = "lost_managers: b", .code = code};
	cli_redirect_warnings(f);
	assert_int_equal(client_connect_manager(client, &channel, &loop, &error), code);
	cli_redirect_warnings(NULL);
	fclose(f);
	return strstr(printed, "no majority") != NULL;
}

static void the_managers_of_a_context_are_tried_in_turn(void **state)
{
	struct context context = {.addresses = (char *[]){"a:1", "b:2", NULL}};
	sw_autofree char *cert = NULL, *key = NULL, *text = NULL;

	reconnect("run", NULL);
	expect_new_channel(1, "unix:run/manager.sock", "this host's manager");
	fake_now_ms = (uint64_t)time(NULL) * 1000; /* OpenSSL checks against the real clock */
	assert_int_equal(pki_new_root("c", &cert, &key, &error), 0);
	context.ca = context.cert = cert;
	context.key = key;
	text = context_serialize(&context);
	assert_int_equal(context_save("ann", text, &error), 0);
	reconnect(dir, "ann");
	expect_new_channel(1, "b:2", "b:2");
	expect_new_channel(2, "a:1", "a:1");
	/*
	 * When its manager stops answering and no other is available, the client keeps retrying the
	 * same manager.
	 */
	assert_int_equal(run_streaming_call(METHOD_List, (struct client_stream_ops){0}, NULL), 0);
	peer = (struct rpc_stream){.code = SW_EUNAVAIL};
	assert_int_equal(client_get(client, PB__KIND__KIND_NODE, "a", NULL, &error), SW_EUNAVAIL);
	assert_true(peer.n_calls > 10);
	assert_null(strstr(error.msg, "none of"));
	reconnect(dir, "ann");
	peer.code = SW_EUNAVAIL;
	assert_int_equal(run_streaming_call(METHOD_List, (struct client_stream_ops){0}, NULL),
			 SW_EUNAVAIL);
	assert_int_equal(peer.options.connect_timeout_ms, 4000);
	assert_int_equal(peer.timeout_ms, 6000);
	assert_false(search_warns_of_lost_quorum(0));
	assert_true(search_warns_of_lost_quorum(SW_EUNAVAIL));
	free(text);
	context.key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
	text = context_serialize(&context);
	assert_int_equal(context_save("bad", text, &error), 0);
	assert_int_not_equal(client_new(&(struct client_options){dir, "bad"}, &client, &error), 0);
}

/* ---- calls ---- */

static void a_slow_call_warns_once_if_the_managers_have_no_majority(void **state)
{
	static const struct {
		enum cli_method method;
		unsigned duration_ms, n_quorum_calls;
		const char *quorum_reply, *warning;
	} rows[] = {
		{METHOD_List, 1990, 0, "lost_managers: a", NULL},
		{METHOD_Info, 2010, 0, "lost_managers: a", NULL},
		{METHOD_List, 2010, 2, NULL, NULL},
		{METHOD_List, 2010, 2, "", NULL},
		{METHOD_List, 2010, 1, "lost_managers: a",
		 "a is not answering. To continue without it"},
		{METHOD_List, 2010, 1, "lost_managers: a lost_managers: b lost_managers: c",
		 "a, b and c are not answering. To continue without them"},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *expected =
			sw_asprintf("warning: the managers have no majority: %s, "
				    "run: swarmctl cluster recover\n",
				    rows[i].warning ?: "");
		char printed[256] = "";
		FILE *f = fmemopen(printed, sizeof printed, "w");

		reconnect(dir, NULL);
		peer = (struct rpc_stream){.duration_ms = rows[i].duration_ms,
					   .quorum_reply = rows[i].quorum_reply};
		cli_redirect_warnings(f);
		for (int call = 0; call < 2; call++)
			assert_int_equal(run_streaming_call(rows[i].method,
							    (struct client_stream_ops){0}, NULL),
					 0);
		cli_redirect_warnings(NULL);
		fclose(f);
		assert_string_equal(printed, rows[i].warning != NULL ? expected : "");
		assert_int_equal(peer.n_quorum_calls, rows[i].n_quorum_calls);
	}
}

static int next_upload_message(ProtobufCMessage **ret, void *arg, struct sw_error *err)
{
	int *remaining = arg;

	*ret = (ProtobufCMessage *)&empty.base;
	return (*remaining)-- > 0;
}

static void an_upload_half_closes_only_once_and_pauses_if_the_queue_is_full(void **state)
{
	static const struct {
		int n_messages, code;
		bool peer_refuses;
		unsigned n_sent, n_half_closes;
	} rows[] = {{2, 0, false, 2, 1}, {9, 0, false, 4, 0}, {9, SW_EFULL, true, 1, 0}};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		int remaining = rows[i].n_messages;

		peer = (struct rpc_stream){.duration_ms = 20,
					   .refuses_messages = rows[i].peer_refuses};
		assert_int_equal(
			run_streaming_call(METHOD_ImageLoad,
					   (struct client_stream_ops){.next = next_upload_message},
					   &remaining),
			rows[i].code);
		assert_in_range(peer.n_sent, rows[i].n_sent, rows[i].n_sent + rows[i].peer_refuses);
		assert_int_equal(peer.n_half_closes, rows[i].n_half_closes);
		assert_int_equal(peer.n_cancels > 0, rows[i].peer_refuses);
	}
}

static void cancel_twice_on_tick(void *arg)
{
	++*(unsigned *)arg;
	client_cancel_call(client);
	client_cancel_call(client);
}

static void counter_on_message(const ProtobufCMessage *m, void *arg)
{
	++*(unsigned *)arg;
}

static void a_call_stopped_by_the_client_is_canceled_once_and_succeeds(void **state)
{
	const struct client_stream_ops ops = {
		.on_message = counter_on_message, .on_tick = cancel_twice_on_tick, .tick_ms = 1};
	unsigned n_callbacks = 0;

	peer.duration_ms = 20;
	assert_int_equal(run_streaming_call(METHOD_Watch, ops, &n_callbacks), 0);
	assert_int_equal(n_callbacks, 1);
	assert_int_equal(peer.n_cancels, 1);
}

static void a_request_that_is_too_large_fails(void **state)
{
	peer = (struct rpc_stream){.refuses_messages = true, .duration_ms = 20};
	assert_int_equal(run_streaming_call(METHOD_List, (struct client_stream_ops){0}, NULL),
			 SW_ETOOBIG);
	assert_int_equal(run_command("swarmctl exec web ls"), 1);
	assert_int_equal(peer.n_cancels, 1);
}

static void a_retry_discards_the_replies_of_the_failed_call(void **state)
{
	sw_automsg Pb__ClusterReply *cluster = NULL;
	sw_automsg Pb__Node *node = NULL;

	peer = (struct rpc_stream){.first_reply = "self_id: a", .reply = "self_id: b"};
	assert_int_equal(client_call(client, METHOD_ClusterGet, &empty.base, &cluster, &error), 0);
	assert_int_equal(cluster->self_id, 11); /* IDs are written in base 36, so "b" is 11 */
	peer = (struct rpc_stream){.first_reply = "objects: \"\" objects: garbage",
				   .reply = "objects: \"\""};
	assert_int_equal(client_get(client, PB__KIND__KIND_NODE, "a", &node, &error), 0);
	assert_ptr_equal(node->base.descriptor, &pb__node__descriptor);
}

static void missing_and_undecodable_replies_are_errors(void **state)
{
	void *reply = NULL;

	assert_int_equal(client_call(client, METHOD_Info, &empty.base, &reply, &error),
			 SW_EINTERNAL);
	assert_int_equal(client_get(client, PB__KIND__KIND_NODE, "a", &reply, &error),
			 SW_ENOTFOUND);
	peer.reply = "objects: garbage";
	assert_int_equal(client_get(client, PB__KIND__KIND_NODE, "a", &reply, &error), SW_ECORRUPT);
	assert_null(client_descriptor_for_kind((Pb__Kind)1000));
	assert_false(
		client_may_retry(MANAGER_METHOD_COUNT, &(struct sw_error){.code = SW_ENOTLEADER}));
}

/* ---- commands ---- */

/* The command uses a periodic timer to check whether its end time (--until) has passed. */
static void the_events_command_exits_at_the_first_tick_after_its_end_time(void **state)
{
	static const struct {
		const char *line, *reply;
		unsigned ends_after_ms;
	} rows[] = {
		{"swarmctl events", "action: SYNC", 3000},
		{"swarmctl events --until 1970-01-02Z", "action: SYNC", 1},
		{"swarmctl events --until 1970-01-02T00:00:01Z", "action: SYNC", 1500},
		/* SYNC marks the end of the past events. Without it, the command keeps waiting. */
		{"swarmctl events --until 1970-01-02Z",
		 "action: PUT kind: KIND_EVENT object: garbage", 3000},
		/* An invalid template ends the command, but only when an event is printed. */
		{"swarmctl events --format {{x}}", "action: PUT kind: KIND_EVENT", 1},
		{"swarmctl events --format {{x}}", "action: REMOVE kind: KIND_EVENT", 3000},
		{"swarmctl events --format {{x}}", "action: PUT kind: KIND_NODE", 3000},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		fake_now_ms = 24 * 3600 * 1000; /* 1970-01-02Z */
		peer = (struct rpc_stream){.duration_ms = 3000, .reply = rows[i].reply};
		run_command(rows[i].line);
		assert_in_range(peer.elapsed_ms, rows[i].ends_after_ms, rows[i].ends_after_ms + 2);
	}
}

static void exec_with_a_terminal_keeps_its_stream_open_for_resize_messages(void **state)
{
	peer.reply = "ended: true";
	assert_int_equal(run_command("swarmctl exec -t web top"), 0);
	assert_int_equal(peer.n_half_closes, 0);
}

/* A build observer's should_continue callback. It cancels the build by returning false. */
static bool never_continue(void *arg)
{
	struct sigaction action;

	/* The build must not install a signal handler unless the observer asks for one. */
	assert_int_equal(sigaction(SIGTERM, NULL, &action), 0);
	assert_true(action.sa_handler == SIG_DFL || action.sa_handler == SIG_IGN);
	return false;
}

static void an_observer_can_cancel_a_build(void **state)
{
	struct build_request b = build_request_new();

	build_add_image_context(&b, "", "a");
	peer.duration_ms = 1000;
	assert_int_equal(
		build_run_with_observer(client, &b,
					&(struct build_observer){.should_continue = never_continue},
					NULL, &error),
		SW_ECANCELED);
	assert_int_equal(peer.n_cancels, 1);
	build_request_fini(&b);
}

static bool always_continue(void *arg)
{
	return true;
}

static void a_build_sends_no_files_until_the_list_of_needed_files_is_complete(void **state)
{
	static const struct {
		const char *change_command; /* runs in a shell after the files are listed */
		const char *reply;
		bool fails;
		unsigned n_sent, n_half_closes; /* after the list */
	} rows[] = {
		{": >app/a", "missing_files { indexes: 0 last: true } image { }", false, 1, 1},
		{"rm app/a && mkdir app/a", "missing_files { indexes: 0 last: true }", true, 0, 0},
		/* Without "last", the list of needed files is not complete. */
		{"true", "missing_files { indexes: 0 } image { }", false, 0, 0},
	};
	uint8_t digest[32];

	SHA256((const uint8_t *)"text", 4, digest);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct build_request b = build_request_new();
		int rc;

		assert_int_equal(system("rm -rf app && mkdir app && printf text >app/a"), 0);
		assert_int_equal(build_add_filtered_context(&b, "", "app", NULL, &error), 0);
		peer = (struct rpc_stream){.duration_ms = 20,
					   .reply = rows[i].reply,
					   .reply_after_ms = 5,
					   .command_after_list = rows[i].change_command};
		rc = build_run_with_observer(
			client, &b, &(struct build_observer){.should_continue = always_continue},
			NULL, &error);
		assert_memory_equal(b.files[0].items[0].digest, digest, sizeof digest);
		assert_int_equal(rc != 0, rows[i].fails);
		assert_int_equal(peer.n_sent, rows[i].n_sent);
		assert_int_equal(peer.n_half_closes, rows[i].n_half_closes);
		build_request_fini(&b);
	}
}

static int read_bad_file(void *arg, const char *path, size_t max, char **ret, size_t *ret_len,
			 struct sw_error *err)
{
	*ret = sw_strdup("services: {a: {image: [a]}}");
	*ret_len = strlen(*ret);
	return 0;
}

/* The callback collects its messages, so that the page can show them. integration/install/ways_in.sh has the rest. */
static void check_preparation(const struct dashboard_config *config)
{
	struct dashboard_deploy deploy = {{.files = (const char *[]){"s.yml"},
					   .n_files = 1,
					   .name = "s",
					   .working_dir = "/",
					   .read = read_bad_file}};

	assert_int_equal(config->prepare_deploy(config->arg, &deploy, &error), 0);
	assert_null(deploy.request);
	assert_non_null(strstr(deploy.messages, "services.a.image: "));
	free(deploy.messages);
}

/* A fake that checks the dashboard's configuration, and then fails so that the command exits. */
struct dashboard *dashboard_start(const struct dashboard_config *config, struct sw_error *err)
{
	sw_autofree char *name = NULL;

	assert_true(config->allow_writes);
	assert_int_equal(config->port, 8123);
	assert_ptr_equal(config->methods, cli_methods);
	assert_int_equal(config->n_methods, MANAGER_METHOD_COUNT);
	check_preparation(config);
	assert_ptr_equal(config->connect(config->arg, 0, &name), config->loop);
	sw_fail(err, SW_EIO, "the port is taken");
	return NULL;
}

char *dashboard_url(const struct dashboard *d)
{
	return sw_strdup("");
}

static void the_dashboard_is_given_its_options_and_the_manager_methods(void **state)
{
	peer.reply = "";
	assert_int_equal(run_command("swarmctl dashboard --write --port 8123"), 1);
	assert_true(peer.options.fail_fast);
}

static int open_client(void **state)
{
	peer = (struct rpc_stream){0};
	return client_new(&(struct client_options){.run_dir = dir}, &client, &error);
}

static int close_client(void **state)
{
	client_free(client);
	return seteuid(getuid());
}

static int setup(void **state)
{
	int fd;

	loop_time_freeze();
	setenv("SWARM_RUN_DIR", mkdtemp(dir), 1);
	setenv("XDG_CONFIG_HOME", dir, 1);
	setenv("SWARM_CONTEXT", "default", 1);
	unsetenv("SOURCE_DATE_EPOCH");
	return chdir(dir) || sw_listen_unix("agent.sock", 0600, &fd, NULL) ||
	       sw_listen_unix("manager.sock", 0600, &fd, NULL) ||
	       system("mkdir starting && ln -s ../agent.sock starting/");
}

static int teardown(void **state)
{
	return sw_remove_tree(dir, NULL);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, open_client, close_client)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_calls_to_the_agent_fail_fast),
		TEST(the_client_waits_five_seconds_for_a_manager_to_start),
		TEST(the_error_for_an_inaccessible_socket_suggests_running_as_root),
		TEST(the_managers_of_a_context_are_tried_in_turn),
		TEST(a_slow_call_warns_once_if_the_managers_have_no_majority),
		TEST(an_upload_half_closes_only_once_and_pauses_if_the_queue_is_full),
		TEST(a_call_stopped_by_the_client_is_canceled_once_and_succeeds),
		TEST(a_request_that_is_too_large_fails),
		TEST(a_retry_discards_the_replies_of_the_failed_call),
		TEST(missing_and_undecodable_replies_are_errors),
		TEST(the_events_command_exits_at_the_first_tick_after_its_end_time),
		TEST(exec_with_a_terminal_keeps_its_stream_open_for_resize_messages),
		TEST(an_observer_can_cancel_a_build),
		TEST(a_build_sends_no_files_until_the_list_of_needed_files_is_complete),
		TEST(the_dashboard_is_given_its_options_and_the_manager_methods),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
