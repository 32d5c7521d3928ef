// links: cli
// with: lib/msg_text.c
// wraps: copy_from_tar
/*
 * Tests the deadlines, retries and flow control of swarmctl, with a fake clock and a fake RPC
 * layer.
 */
#include "base/fs.h"
#include "base/listen.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/passphrase.h"
#include "cli/cmd/cmd.h"
#include "proto/format_version.h"
#include "proto/local.pb-c.h"
#include "proto/msg.h"
#include "proto/rpc/link.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/frozen_time.h"

#include <fcntl.h>
#include <poll.h>
#include <pty.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#pragma GCC diagnostic ignored "-Wunused-parameter" /* most fakes ignore their parameters */

static char test_dir[] = "/tmp/test_cli_streams.XXXXXX";

/* The remote end of every call. */
static struct rpc_stream {
	uv_idle_t idle;
	const struct rpc_stream_ops *ops;
	void *arg;
	struct sw_error status;
	uint64_t timeout_ms;
	bool is_queue_full, client_done_sending, paused;
	_Atomic bool was_paused;
	unsigned n_calls;
	unsigned first_failing_call_number; /* counts from 1; 0 if no call fails */
	/* Each call receives the messages in this list that match its reply type. */
	const ProtobufCMessage *const *replies;
	const struct rpc_method *method;
	int upload_fd;   /* receives the data that the command uploads */
	int download_fd; /* supplies the data that the command downloads */
} peer;

int usleep(useconds_t us)
{
	fake_now_ms += us / 1000;
	return 0;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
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

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
		    void *arg)
{
}

static void peer_on_idle(uv_idle_t *idle)
{
	static uint8_t data[2 << 20];
	Pb__CopyReply reply = PB__COPY_REPLY__INIT;
	ssize_t n;

	if (peer.ops->on_writable != NULL)
		peer.ops->on_writable(&peer, peer.arg);
	if (peer.paused || !peer.client_done_sending)
		return;
	if ((n = read(peer.download_fd, data, sizeof data)) > 0) {
		reply.data = (ProtobufCBinaryData){(size_t)n, data};
		peer.ops->on_message(&peer, &reply.base, peer.arg);
		return;
	}
	for (const ProtobufCMessage *const *r = peer.replies; r != NULL && *r != NULL; r++)
		if ((*r)->descriptor == peer.method->reply_type)
			peer.ops->on_message(&peer, *r, peer.arg);
	uv_close((uv_handle_t *)idle, NULL);
	peer.ops->on_end(&peer, &peer.status, peer.arg);
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	peer.method = m;
	peer.ops = ops;
	peer.arg = arg;
	peer.timeout_ms = timeout_ms;
	peer.client_done_sending = false;
	assert_true(++peer.n_calls < 200);
	if (peer.n_calls == peer.first_failing_call_number)
		peer.status.code = SW_EIO;
	uv_idle_init((uv_loop_t *)c, &peer.idle);
	uv_idle_start(&peer.idle, peer_on_idle);
	return &peer;
}

/* Simulates a full queue: refuses each piece of data once, and accepts it on the next attempt. */
bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	const Pb__CopyRequest *copy = (const void *)m;
	const Pb__ExecRequest *exec = (const void *)m;
	const ProtobufCBinaryData *data;

	if (m->descriptor == &pb__copy_request__descriptor &&
	    copy->part_case == PB__COPY_REQUEST__PART_DATA)
		data = &copy->data;
	else if (m->descriptor == &pb__exec_request__descriptor &&
		 exec->part_case == PB__EXEC_REQUEST__PART_DATA)
		data = &exec->data;
	else
		return true;
	s->is_queue_full = !s->is_queue_full;
	return !s->is_queue_full && sw_write_all(s->upload_fd, data->data, data->len) == 0;
}

size_t rpc_stream_queued_bytes(const struct rpc_stream *s)
{
	return 0;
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
	s->paused = paused;
	if (paused)
		s->was_paused = true;
}

void rpc_stream_half_close(struct rpc_stream *s)
{
	s->client_done_sending = true;
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	s->client_done_sending = true;
	s->status.code = SW_ECANCELED;
}

int cli_find_task_and_connect(struct cli *cli, const char *task_ref, Pb__TaskLocation *ret,
			      struct rpc_channel **ret_channel, uv_loop_t **ret_loop,
			      struct sw_error *err)
{
	struct client *c;

	return cli_get_client(cli, &c, err)
		       ?: client_connect_manager(c, ret_channel, ret_loop, err);
}

static void calls_have_deadlines_and_are_retried_only_when_that_is_safe(void **state)
{
	static const struct {
		enum cli_method method;
		int code;
		unsigned timeout_s;
		bool retried;
	} rows[] = {
		{METHOD_List, SW_ENOTLEADER, 30, true},
		{METHOD_ClusterGet, SW_EUNAVAIL, 30, true},
		{METHOD_ClusterGet, SW_EUNKNOWN, 30, true},
		{METHOD_ClusterGet, SW_EDENIED, 30, false},
		{METHOD_ServiceRemove, SW_ENOTLEADER, 30, true},
		{METHOD_ServiceRemove, SW_EUNKNOWN, 30, false},
		{METHOD_Info, SW_ENOTLEADER, 30, false},
		{METHOD_ImagePrune, SW_EIO, 1800, false},
		{METHOD_ImageRemove, SW_EIO, 1800, false},
		{METHOD_HostStop, SW_EIO, 1800, false},
		{METHOD_ClusterLeave, SW_EIO, 1800, false},
	};
	const Pb__ListRequest request = PB__LIST_REQUEST__INIT;
	struct sw_error err;
	struct client *c;

	assert_int_equal(client_new(&(struct client_options){.run_dir = test_dir}, &c, &err), 0);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		uint64_t start_ms = fake_now_ms;
		int rc;

		peer = (struct rpc_stream){.status.code = rows[i].code, .download_fd = -1};
		rc = rows[i].method == METHOD_List
			     ? client_list(c, &request, NULL, &err)
			     : client_call(c, rows[i].method, &request.base, NULL, &err);
		assert_int_equal(rc, rows[i].code);
		assert_int_equal(peer.timeout_ms, rows[i].timeout_s * 1000);
		if (rows[i].retried)
			assert_in_range(fake_now_ms - start_ms, 10000, 12000);
		else
			assert_int_equal(peer.n_calls, 1);
	}
	client_free(c);
}

/* The delays have jitter, so the expected times and call counts are ranges. */
static void commands_retry_with_growing_delays_and_then_give_up(void **state)
{
	static const struct {
		const char *line;
		int call_result, exit_status;
		unsigned min_ms, max_ms, min_calls, max_calls;
	} rows[] = {
		{"swarmctl service update web", SW_ECONFLICT, 1, 10000, 11250, 13, 18},
		{"swarmctl node promote n1", SW_ECONFLICT, 1, 30000, 31250, 27, 43},
		{"swarmctl update --task-history-limit 1", SW_ECONFLICT, 1, 1680, 2820, 8, 8},
		{"swarmctl cluster recover --force", 0, 4, 60000, 60625, 100, 167},
		{"swarmctl volume rm data", 0, 1, 10000, 11250, 13, 22},
	};
	const Pb__RecoverReply recover_reply = PB__RECOVER_REPLY__INIT;
	const Pb__ClusterReply leaderless_cluster = PB__CLUSTER_REPLY__INIT;
	sw_automsg Pb__UsageReply *volume_being_released =
		msg_text_read(&pb__usage_reply__descriptor,
			      "nodes { volumes { name: data being_released: true } }");
	const ProtobufCMessage *const replies[] = {&recover_reply.base, &leaderless_cluster.base,
						   &volume_being_released->base, NULL};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autostrv char **words = sw_strv_split(rows[i].line, ' ');
		uint64_t start_ms = fake_now_ms;

		peer = (struct rpc_stream){
			.status.code = rows[i].call_result, .replies = replies, .download_fd = -1};
		assert_int_equal(cli_main((int)sw_strv_len(words), words), rows[i].exit_status);
		assert_in_range(fake_now_ms - start_ms, rows[i].min_ms, rows[i].max_ms);
		assert_in_range(peer.n_calls, rows[i].min_calls, rows[i].max_calls);
	}
}

static void swarmctl_top_redraws_its_table_until_a_call_fails(void **state)
{
	const Pb__UsageReply usage = PB__USAGE_REPLY__INIT;
	const ProtobufCMessage *const replies[] = {&usage.base, NULL};
	sw_autoclose int saved_stdout = dup(1), master = -1, slave = -1;
	uint64_t start_ms = fake_now_ms;
	char text[8] = "";
	int status;

	assert_int_equal(openpty(&master, &slave, NULL, NULL, NULL), 0);
	peer = (struct rpc_stream){
		.replies = replies, .first_failing_call_number = 4, .download_fd = -1};
	fflush(stdout);
	dup2(slave, 1);
	status = cli_main(2, (char *[]){"swarmctl", "top", NULL});
	dup2(saved_stdout, 1);
	assert_int_equal(status, 1);
	assert_int_equal(fake_now_ms - start_ms, 1000 + 2000 + 2000);
	for (size_t i = 0; i < sizeof text - 1; i++)
		assert_int_equal(read(master, &text[i], 1), 1);
	/* The escape sequences clear the screen. "N" is the first letter of the table's header. */
	assert_string_equal(text, "\033[H\033[JN");
}

static void warnings_can_be_redirected(void **state)
{
	char text[32] = "";
	FILE *f = fmemopen(text, sizeof text, "w");

	cli_redirect_warnings(f);
	cli_warn("%d left", 2);
	cli_redirect_warnings(NULL);
	fclose(f);
	assert_string_equal(text, "warning: 2 left\n");
}

static void the_client_is_created_once_and_has_a_default_run_directory(void **state)
{
	struct cli cli = {0};
	struct client *first, *second;
	struct sw_error err;
	int rc;

	setenv("SWARM_RUN_DIR", "", 1);
	rc = cli_get_client(&cli, &first, &err);
	assert_string_equal(cli.client_options.run_dir, "/run/swarm");
	setenv("SWARM_RUN_DIR", test_dir, 1);
	assert_int_equal(rc, 0);
	assert_int_equal(cli_get_client(&cli, &second, &err), 0);
	assert_ptr_equal(first, second);
	cli_fini(&cli);
}

static void a_broken_pipe_on_standard_output_is_not_an_error(void **state)
{
	signal(SIGPIPE, SIG_IGN);
	for (int is_socket = 0; is_socket <= 1; is_socket++) {
		sw_autoclose int saved_stdout = dup(1);
		int fds[2], status;

		assert_int_equal(is_socket ? socketpair(AF_UNIX, SOCK_STREAM, 0, fds) : pipe(fds),
				 0);
		fflush(stdout);
		dup2(fds[1], 1);
		close(fds[0]);
		close(fds[1]);
		status = cli_main(2, (char *[]){"swarmctl", "version", NULL});
		dup2(saved_stdout, 1);
		clearerr(stdout);
		assert_int_equal(status, 0);
	}
	signal(SIGPIPE, SIG_DFL);
}

/*
 * Runs a command whose standard input is the file "big", which setup() creates. Whatever the
 * command sends is saved in the file "sent". The peer replies with the contents of `download_path`,
 * or with nothing if the path is "".
 */
static int run_command(const char *line, const char *download_path)
{
	sw_autostrv char **words = sw_strv_split(line, ' ');
	sw_autoclose int input_fd = open("big", O_RDONLY), sent_fd = creat("sent", 0600),
			 download_fd = open(download_path, O_RDONLY);

	dup2(input_fd, 0);
	peer = (struct rpc_stream){.upload_fd = sent_fd, .download_fd = download_fd};
	return cli_main((int)sw_strv_len(words), words);
}

static void no_input_is_lost_when_the_stream_is_full(void **state)
{
	assert_int_equal(run_command("swarmctl cp - web:/", "") ?: system("cmp big sent"), 0);
	/* The command fails because the peer sends no exit status. */
	assert_int_not_equal(run_command("swarmctl exec -i web cat", ""), 0);
	assert_int_equal(system("cmp big sent"), 0);
}

static void standard_input_stays_open_and_in_blocking_mode(void **state)
{
	int fds[2];

	assert_int_equal(pipe(fds), 0);
	dup2(fds[0], 0);
	close(fds[0]);
	close(fds[1]);
	peer = (struct rpc_stream){.download_fd = -1};
	cli_main(5, (char *[]){"swarmctl", "exec", "-i", "web", "cat", NULL});
	assert_int_equal(fcntl(0, F_GETFL), O_RDONLY);
	assert_int_equal(cli_main(4, (char *[]){"swarmctl", "port-forward", "web", "0", NULL}), 1);
	assert_int_equal(fcntl(0, F_GETFL), O_RDONLY);
}

static void the_call_is_half_closed_if_exec_has_no_input(void **state)
{
	const Pb__ExecReply reply_without_status = PB__EXEC_REPLY__INIT;
	const ProtobufCMessage *const replies[] = {&reply_without_status.base, NULL};

	peer = (struct rpc_stream){.replies = replies, .download_fd = -1};
	assert_int_equal(cli_main(4, (char *[]){"swarmctl", "exec", "web", "true", NULL}), 1);
	assert_true(peer.client_done_sending);
}

static void a_call_is_canceled_when_its_output_cannot_be_written(void **state)
{
	static const struct {
		const char *line;
		const ProtobufCMessageDescriptor *type;
		const char *reply;
		int fd;
	} rows[] = {
		{"swarmctl exec web ls", &pb__exec_reply__descriptor, "out: a", 1},
		{"swarmctl exec web ls", &pb__exec_reply__descriptor, "err: a", 2},
		{"swarmctl cp web:/a -", &pb__copy_reply__descriptor, "data: a", 1},
		{"swarmctl save a", &pb__image_data__descriptor, "data: a", 1},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autostrv char **words = sw_strv_split(rows[i].line, ' ');
		sw_automsg ProtobufCMessage *reply = msg_text_read(rows[i].type, rows[i].reply);
		const ProtobufCMessage *const replies[] = {reply, NULL};
		sw_autoclose int saved_fd = dup(rows[i].fd), dev_full = open("/dev/full", O_WRONLY);
		int status;

		peer = (struct rpc_stream){.replies = replies, .download_fd = -1};
		fflush(NULL);
		dup2(dev_full, rows[i].fd);
		status = cli_main((int)sw_strv_len(words), words);
		dup2(saved_fd, rows[i].fd);
		clearerr(stderr);
		assert_int_equal(status, 1);
		assert_int_equal(peer.status.code, SW_ECANCELED);
	}
}

static void a_ca_rotation_is_polled_until_the_timeout(void **state)
{
	const Pb__IdReply rotate_reply = PB__ID_REPLY__INIT;
	sw_automsg Pb__ClusterReply *rotating_cluster =
		msg_text_read(&pb__cluster_reply__descriptor, "cluster { former_ca: old }");
	const ProtobufCMessage *const replies[] = {&rotate_reply.base, &rotating_cluster->base,
						   NULL};
	uint64_t start_ms = fake_now_ms;

	peer = (struct rpc_stream){.replies = replies, .download_fd = -1};
	assert_int_equal(cli_main(4, (char *[]){"swarmctl", "ca", "rotate", "--timeout=30s", NULL}),
			 EXIT_TIMEOUT);
	assert_in_range(fake_now_ms - start_ms, 30000, 30625);
	assert_in_range(peer.n_calls, 50, 90);
}

static void an_upload_follows_a_symlink_only_if_asked_to(void **state)
{
	assert_int_equal(run_command("swarmctl cp link web:/", "")
				 ?: system("tar tvf sent | grep -q ^l"),
			 0);
	assert_int_equal(run_command("swarmctl cp -L link web:/", "")
				 ?: system("tar xOf sent | cmp big"),
			 0);
}

static void a_failed_upload_is_canceled(void **state)
{
	assert_int_not_equal(run_command("swarmctl cp missing web:/", ""), 0);
	assert_int_equal(peer.status.code, SW_ECANCELED);
}

int __real_copy_from_tar(int fd, const char *source, const char *dest, bool keep_owners,
			 struct sw_error *err);
__typeof__(__real_copy_from_tar) __wrap_copy_from_tar;

/* A slow disk. If unpacking kept up with the download, the call would never need to be paused. */
int __wrap_copy_from_tar(int fd, const char *source, const char *dest, bool keep_owners,
			 struct sw_error *err)
{
	for (int waited_ms = 0; waited_ms < 60000 && !peer.was_paused; waited_ms++)
		poll(NULL, 0, 1);
	return __real_copy_from_tar(fd, source, dest, keep_owners, err);
}

static void a_download_is_complete_when_cp_returns(void **state)
{
	assert_int_equal(system("tar cf big.tar big"), 0);
	assert_int_equal(
		run_command("swarmctl cp web:/big copy", "big.tar") ?: system("cmp big copy"), 0);
	assert_true(peer.was_paused);
}

static int setup(void **state)
{
	int fd;

	setenv("SWARM_RUN_DIR", mkdtemp(test_dir), 1);
	setenv("SWARM_CONTEXT", "default", 1);
	return chdir(test_dir) || sw_listen_unix("agent.sock", 0600, &fd, NULL) ||
	       sw_listen_unix("manager.sock", 0600, &fd, NULL) ||
	       system("seq 400000 >big && ln -s big link");
}

static int teardown(void **state)
{
	return sw_remove_tree(test_dir, NULL);
}

static bool asked_to_confirm;

int passphrase_read(struct cli *cli, bool confirm, char **ret, struct sw_error *err)
{
	asked_to_confirm = confirm;
	return sw_fail(err, SW_ECANCELED, "nothing was typed");
}

void passphrase_free(char *p)
{
}

/* A mistyped passphrase would make a new backup useless. */
static void the_passphrase_is_confirmed_only_for_a_new_backup(void **state)
{
	assert_int_equal(run_command("swarmctl cluster backup file", ""), 1);
	assert_true(asked_to_confirm);
	assert_int_equal(run_command("swarmctl cluster backup --check file", ""), 1);
	assert_false(asked_to_confirm);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(calls_have_deadlines_and_are_retried_only_when_that_is_safe),
		cmocka_unit_test(commands_retry_with_growing_delays_and_then_give_up),
		cmocka_unit_test(swarmctl_top_redraws_its_table_until_a_call_fails),
		cmocka_unit_test(warnings_can_be_redirected),
		cmocka_unit_test(the_client_is_created_once_and_has_a_default_run_directory),
		cmocka_unit_test(a_broken_pipe_on_standard_output_is_not_an_error),
		cmocka_unit_test(no_input_is_lost_when_the_stream_is_full),
		cmocka_unit_test(standard_input_stays_open_and_in_blocking_mode),
		cmocka_unit_test(the_call_is_half_closed_if_exec_has_no_input),
		cmocka_unit_test(a_call_is_canceled_when_its_output_cannot_be_written),
		cmocka_unit_test(a_ca_rotation_is_polled_until_the_timeout),
		cmocka_unit_test(an_upload_follows_a_symlink_only_if_asked_to),
		cmocka_unit_test(a_failed_upload_is_canceled),
		cmocka_unit_test(a_download_is_complete_when_cp_returns),
		cmocka_unit_test(the_passphrase_is_confirmed_only_for_a_new_backup),
	};

	alarm(300);
	return cmocka_run_group_tests(tests, setup, teardown);
}
