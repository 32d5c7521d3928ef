// links: base
/* A relay loses no data when one side is slower than the other. */
#include "base/fs.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <pty.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>

enum { TIMEOUT_MS = 10000, LARGE_SIZE = 4 << 20 };

struct world {
	uv_loop_t loop;
	struct sw_timer timeout;
	struct relay relay;
	int peer_fd; /* the other end of the relay's socket */
	struct sw_buf received;
	int expected_error;
	bool accepts, drained, eof, closed, timed_out;
};

static bool relay_on_data(struct relay *r, const void *p, size_t n)
{
	struct world *w = container_of(r, struct world, relay);

	return w->accepts && sw_buf_add(&w->received, p, n);
}

static void relay_on_eof(struct relay *r, int error)
{
	assert_int_equal(error, container_of(r, struct world, relay)->expected_error);
	container_of(r, struct world, relay)->eof = true;
}

static void relay_on_drained(struct relay *r)
{
	container_of(r, struct world, relay)->drained = true;
}

static void relay_on_closed(struct relay *r)
{
	container_of(r, struct world, relay)->closed = true;
}

static void world_on_timeout(struct sw_timer *t)
{
	container_of(t, struct world, timeout)->timed_out = true;
}

static const struct relay_ops ops = {relay_on_data, relay_on_eof, relay_on_drained,
				     relay_on_closed};

static void run_until(struct world *w, const bool *condition)
{
	while (!*condition && !w->timed_out)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_true(*condition);
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);
	struct sw_error err;
	int ends[2];

	*state = w;
	w->received = (struct sw_buf)SW_BUF_INIT(LARGE_SIZE);
	assert_int_equal(uv_loop_init(&w->loop), 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends),
			 0);
	w->peer_fd = ends[1];
	assert_int_equal(relay_open(&w->relay, &w->loop, ends[0], true, &ops, &err), 0);
	sw_timer_init(&w->timeout, &w->loop, NULL, world_on_timeout);
	sw_timer_set(&w->timeout, TIMEOUT_MS);
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;

	relay_close(&w->relay);
	run_until(w, &w->closed);
	sw_timer_close(&w->timeout);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	sw_close_p(&w->peer_fd);
	sw_buf_fini(&w->received);
	free(w);
	return 0;
}

static void refused_data_is_offered_again(void **state)
{
	struct world *w = *state;

	assert_int_equal(sw_write_all(w->peer_fd, "one", 3), 0);
	while (w->relay.chunk_len == 0 && !w->timed_out)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->received.len, 0);
	w->accepts = true;
	relay_resume(&w->relay);
	assert_string_equal(sw_buf_str(&w->received), "one");
	assert_int_equal(sw_write_all(w->peer_fd, "two", 3), 0);
	assert_int_equal(shutdown(w->peer_fd, SHUT_WR), 0);
	run_until(w, &w->eof);
	assert_string_equal(sw_buf_str(&w->received), "onetwo");
}

static void data_is_queued_until_the_socket_is_writable(void **state)
{
	struct world *w = *state;
	sw_autofree char *payload = sw_alloc(LARGE_SIZE), *received = sw_alloc(LARGE_SIZE + 1);
	size_t n = 0;
	ssize_t k = 1;

	memset(payload, 'x', LARGE_SIZE);
	memcpy(payload + LARGE_SIZE - 4, "end", 3);
	assert_false(relay_write(&w->relay, payload, LARGE_SIZE));
	assert_false(relay_is_drained(&w->relay));
	relay_end_output(&w->relay);
	while (k != 0 && !w->timed_out) { /* until end of file, which follows all data */
		k = read(w->peer_fd, received + n, LARGE_SIZE + 1 - n);
		n += k > 0 ? (size_t)k : 0;
		uv_run(&w->loop, UV_RUN_NOWAIT);
	}
	assert_int_equal(n, LARGE_SIZE);
	assert_memory_equal(payload, received, LARGE_SIZE);
	assert_true(w->drained);
}

static void nothing_is_read_while_data_is_held(void **state)
{
	struct world *w = *state;

	for (const char *p = "abc"; *p != 0; p++) {
		assert_int_equal(sw_write_all(w->peer_fd, p, 1), 0);
		uv_run(&w->loop, UV_RUN_NOWAIT);
	}
	assert_false(uv_is_active((uv_handle_t *)&w->relay.poll));
	shutdown(w->peer_fd, SHUT_WR);
	errno = ENOTSOCK; /* an earlier error must not close the socket */
	relay_end_output(&w->relay);
	assert_false(relay_input_has_ended(&w->relay));
	w->accepts = true;
	relay_resume(&w->relay);
	run_until(w, &w->eof);
	assert_string_equal(sw_buf_str(&w->received), "abc");
	assert_true(relay_input_has_ended(&w->relay));
}

static void later_writes_do_not_overtake_queued_ones(void **state)
{
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE), *received = sw_alloc(LARGE_SIZE + 1);

	for (int round = 0; round < 2; round++) {
		ssize_t n, k;

		assert_false(relay_write(&w->relay, zeros, LARGE_SIZE));
		n = read(w->peer_fd, received, LARGE_SIZE);
		assert_false(relay_write(&w->relay, "x", 1));
		for (; n <= LARGE_SIZE; n += k) {
			uv_run(&w->loop, UV_RUN_NOWAIT);
			k = read(w->peer_fd, received + n, (size_t)(LARGE_SIZE + 1 - n));
			assert_true(k > 0);
		}
		assert_int_equal(received[LARGE_SIZE], 'x');
	}
}

static void a_reset_is_reported_and_releases_the_writer(void **state)
{
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	w->expected_error = ECONNRESET;
	assert_false(relay_write(&w->relay, zeros, LARGE_SIZE));
	sw_close_p(&w->peer_fd);
	run_until(w, &w->drained);
	run_until(w, &w->eof);
	assert_true(relay_write(&w->relay, "x", 1));
}

static void nothing_is_read_once_a_callback_has_closed_the_relay(void **state)
{
	static const struct relay_ops closing_ops = {relay_on_data, relay_on_eof, relay_close,
						     relay_on_closed};
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	w->relay.ops = &closing_ops;
	w->accepts = true;
	assert_false(relay_write(&w->relay, zeros, LARGE_SIZE));
	assert_int_equal(sw_write_all(w->peer_fd, "late", 4), 0);
	sw_close_p(&w->peer_fd);
	run_until(w, &w->closed);
	assert_int_equal(w->received.len, 0);
}

static void reopen(struct world *w, int takes_fd, bool reading)
{
	relay_close(&w->relay);
	run_until(w, &w->closed);
	w->closed = false;
	assert_int_equal(relay_open(&w->relay, &w->loop, takes_fd, reading, &ops, NULL), 0);
}

static void finishing_closes_a_pipe(void **state)
{
	struct world *w = *state;
	int ends[2];

	assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
	reopen(w, ends[1], false);
	assert_true(relay_input_has_ended(&w->relay));
	relay_end_output(&w->relay);
	run_until(w, &w->closed);
	assert_int_equal(read(ends[0], &(char){0}, 1), 0);
	close(ends[0]);
}

static void a_pipe_is_closed_after_its_queue_without_further_callbacks(void **state)
{
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);
	ssize_t total = 0, n;
	int ends[2];

	assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
	reopen(w, ends[1], false);
	assert_false(relay_write(&w->relay, zeros, LARGE_SIZE));
	relay_end_output(&w->relay);
	assert_true(relay_write(&w->relay, "late", 4));
	while ((n = read(ends[0], zeros, LARGE_SIZE)) > 0) {
		total += n;
		uv_run(&w->loop, UV_RUN_NOWAIT);
	}
	close(ends[0]);
	assert_int_equal(total, LARGE_SIZE);
	assert_true(w->closed);
	assert_false(w->drained || w->eof);
}

static void a_relay_that_only_writes_ignores_input_and_needs_no_callbacks(void **state)
{
	static const struct relay_ops none = {0};
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);
	sw_autofree struct relay *r = sw_new(struct relay);
	int ends[2];

	signal(SIGPIPE, SIG_IGN);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	assert_int_equal(relay_open(r, &w->loop, ends[0], false, &none, NULL), 0);
	assert_false(uv_is_active((uv_handle_t *)&r->poll));
	assert_int_equal(sw_write_all(ends[1], "x", 1), 0);
	assert_false(relay_write(r, zeros, LARGE_SIZE));
	close(ends[1]);
	uv_run(&w->loop, UV_RUN_NOWAIT);
	assert_true(relay_is_drained(r));
	relay_close(r);
	uv_run(&w->loop, UV_RUN_NOWAIT);
	assert_int_equal(r->fd, -1);
}

static void a_relay_that_failed_to_open_is_inert(void **state)
{
	struct world *w = *state;
	sw_autoclose int fd = open("/dev/null", O_RDWR);
	sw_autofree struct relay *r = sw_new(struct relay);

	assert_int_equal(relay_open(r, &w->loop, fd, true, &ops, NULL), SW_EUNSUPP);
	assert_false(relay_is_open(r));
	assert_true(relay_input_has_ended(r));
	assert_true(relay_write(r, "x", 1));
	relay_close(r);
}

static void a_closed_relay_neither_offers_nor_writes_data(void **state)
{
	struct world *w = *state;

	assert_int_equal(sw_write_all(w->peer_fd, "held", 4), 0);
	run_until(w, &w->relay.paused);
	w->accepts = true;
	relay_close(&w->relay);
	relay_resume(&w->relay);
	assert_true(relay_write(&w->relay, "x", 1));
	relay_end_output(&w->relay);
	assert_int_equal(w->received.len, 0);
	assert_int_equal(read(w->peer_fd, &(char){0}, 1), -1);
}

static void a_failed_connection_does_not_overwrite_held_data(void **state)
{
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	w->expected_error = ECONNRESET;
	assert_int_equal(sw_write_all(w->peer_fd, "one", 3), 0);
	run_until(w, &w->relay.paused);
	assert_int_equal(sw_write_all(w->peer_fd, "two", 3), 0);
	assert_false(relay_write(&w->relay, zeros, LARGE_SIZE));
	sw_close_p(&w->peer_fd);
	run_until(w, &w->drained);
	w->accepts = true;
	relay_resume(&w->relay);
	relay_resume(&w->relay);
	run_until(w, &w->eof);
	assert_string_equal(sw_buf_str(&w->received), "onetwo");
	assert_false(uv_is_active((uv_handle_t *)&w->relay.poll));
}

static void the_end_of_input_is_reported_once(void **state)
{
	struct world *w = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	assert_int_equal(shutdown(w->peer_fd, SHUT_WR), 0);
	run_until(w, &w->eof);
	w->eof = false;
	assert_false(relay_write(&w->relay, zeros, LARGE_SIZE));
	sw_close_p(&w->peer_fd);
	run_until(w, &w->drained);
	assert_false(w->eof);
}

static void a_closed_terminal_counts_as_end_of_file(void **state)
{
	struct world *w = *state;
	int ours, theirs;

	assert_int_equal(openpty(&ours, &theirs, NULL, NULL, NULL), 0);
	reopen(w, ours, true);
	close(theirs);
	run_until(w, &w->eof);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(refused_data_is_offered_again, setup, teardown),
		cmocka_unit_test_setup_teardown(data_is_queued_until_the_socket_is_writable, setup,
						teardown),
		cmocka_unit_test_setup_teardown(nothing_is_read_while_data_is_held, setup,
						teardown),
		cmocka_unit_test_setup_teardown(later_writes_do_not_overtake_queued_ones, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_reset_is_reported_and_releases_the_writer, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			nothing_is_read_once_a_callback_has_closed_the_relay, setup, teardown),
		cmocka_unit_test_setup_teardown(finishing_closes_a_pipe, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_pipe_is_closed_after_its_queue_without_further_callbacks, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_relay_that_only_writes_ignores_input_and_needs_no_callbacks, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_relay_that_failed_to_open_is_inert, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_closed_relay_neither_offers_nor_writes_data,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_failed_connection_does_not_overwrite_held_data,
						setup, teardown),
		cmocka_unit_test_setup_teardown(the_end_of_input_is_reported_once, setup, teardown),
		cmocka_unit_test_setup_teardown(a_closed_terminal_counts_as_end_of_file, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
