// links: base
/*
 * Tests the relay, which reads from a file descriptor and offers the data to a callback. If the
 * callback refuses the data, the relay holds it until relay_resume is called.
 *
 * The relay also writes to the descriptor. If relay_write has to queue data, it returns false, and
 * the relay later reports that the queue has drained. No data may be lost when one side is slower
 * than the other.
 */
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

enum { TIMEOUT_MS = 60000, LARGE_SIZE = 4 << 20 };

struct fixture {
	uv_loop_t loop;
	struct sw_timer timeout_timer;
	struct relay relay;
	int peer_fd; /* the other end of the relay's socket */
	struct sw_buf received;
	int expected_errno;
	bool accepts_data; /* whether relay_on_data accepts data */
	bool drained, got_eof, closed, timed_out;
};

static bool relay_on_data(struct relay *r, const void *p, size_t n)
{
	struct fixture *f = container_of(r, struct fixture, relay);

	return f->accepts_data && sw_buf_add(&f->received, p, n);
}

static void relay_on_eof(struct relay *r, int error)
{
	assert_int_equal(error, container_of(r, struct fixture, relay)->expected_errno);
	container_of(r, struct fixture, relay)->got_eof = true;
}

static void relay_on_drained(struct relay *r)
{
	container_of(r, struct fixture, relay)->drained = true;
}

static void relay_on_closed(struct relay *r)
{
	container_of(r, struct fixture, relay)->closed = true;
}

static void fixture_on_timeout(struct sw_timer *t)
{
	container_of(t, struct fixture, timeout_timer)->timed_out = true;
}

static const struct relay_ops ops = {relay_on_data, relay_on_eof, relay_on_drained,
				     relay_on_closed};

static void run_until(struct fixture *f, const bool *condition)
{
	while (!*condition && !f->timed_out)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_true(*condition);
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);
	struct sw_error err;
	int ends[2];

	*state = f;
	f->received = (struct sw_buf)SW_BUF_INIT(LARGE_SIZE);
	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends),
			 0);
	f->peer_fd = ends[1];
	assert_int_equal(
		relay_open(&f->relay, &f->loop, ends[0], /* should_read */ true, &ops, &err), 0);
	sw_timer_init(&f->timeout_timer, &f->loop, NULL, fixture_on_timeout);
	sw_timer_set(&f->timeout_timer, TIMEOUT_MS);
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	relay_close(&f->relay);
	run_until(f, &f->closed);
	sw_timer_close(&f->timeout_timer);
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	sw_close_fd(&f->peer_fd);
	sw_buf_fini(&f->received);
	free(f);
	return 0;
}

static void refused_data_is_offered_again(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(sw_write_all(f->peer_fd, "one", 3), 0);
	while (f->relay.chunk_len == 0 && !f->timed_out)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_int_equal(f->received.len, 0);
	f->accepts_data = true;
	relay_resume(&f->relay);
	assert_string_equal(sw_buf_str(&f->received), "one");
	assert_int_equal(sw_write_all(f->peer_fd, "two", 3), 0);
	assert_int_equal(shutdown(f->peer_fd, SHUT_WR), 0);
	run_until(f, &f->got_eof);
	assert_string_equal(sw_buf_str(&f->received), "onetwo");
}

static void data_is_queued_until_the_socket_is_writable(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *payload = sw_alloc(LARGE_SIZE), *received = sw_alloc(LARGE_SIZE + 1);
	size_t total_read = 0;
	ssize_t n = 1;

	memset(payload, 'x', LARGE_SIZE);
	memcpy(payload + LARGE_SIZE - 4, "end", 3);
	assert_false(relay_write(&f->relay, payload, LARGE_SIZE));
	assert_false(relay_is_drained(&f->relay));
	relay_end_writing(&f->relay);
	while (n != 0 && !f->timed_out) { /* read until EOF, which must come after all the data */
		n = read(f->peer_fd, received + total_read, LARGE_SIZE + 1 - total_read);
		total_read += n > 0 ? (size_t)n : 0;
		uv_run(&f->loop, UV_RUN_NOWAIT);
	}
	assert_int_equal(total_read, LARGE_SIZE);
	assert_memory_equal(payload, received, LARGE_SIZE);
	assert_true(f->drained);
}

static void nothing_is_read_while_data_is_held(void **state)
{
	struct fixture *f = *state;

	for (const char *p = "abc"; *p != 0; p++) {
		assert_int_equal(sw_write_all(f->peer_fd, p, 1), 0);
		uv_run(&f->loop, UV_RUN_NOWAIT);
	}
	assert_false(uv_is_active((uv_handle_t *)&f->relay.poll));
	shutdown(f->peer_fd, SHUT_WR);
	errno = ENOTSOCK; /* a stale errno must not make the relay treat its socket as a pipe */
	relay_end_writing(&f->relay);
	assert_false(relay_reading_has_ended(&f->relay));
	f->accepts_data = true;
	relay_resume(&f->relay);
	run_until(f, &f->got_eof);
	assert_string_equal(sw_buf_str(&f->received), "abc");
	assert_true(relay_reading_has_ended(&f->relay));
}

static void later_writes_do_not_overtake_queued_ones(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE), *received = sw_alloc(LARGE_SIZE + 1);

	for (int round = 0; round < 2; round++) {
		ssize_t total_read, n;

		assert_false(relay_write(&f->relay, zeros, LARGE_SIZE));
		total_read = read(f->peer_fd, received, LARGE_SIZE);
		assert_false(relay_write(&f->relay, "x", 1));
		for (; total_read <= LARGE_SIZE; total_read += n) {
			uv_run(&f->loop, UV_RUN_NOWAIT);
			n = read(f->peer_fd, received + total_read,
				 (size_t)(LARGE_SIZE + 1 - total_read));
			assert_true(n > 0);
		}
		assert_int_equal(received[LARGE_SIZE], 'x');
	}
}

static void a_connection_reset_is_reported_and_unblocks_the_writer(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	f->expected_errno = ECONNRESET;
	assert_false(relay_write(&f->relay, zeros, LARGE_SIZE));
	sw_close_fd(&f->peer_fd);
	run_until(f, &f->drained);
	run_until(f, &f->got_eof);
	assert_true(relay_write(&f->relay, "x", 1));
}

static void nothing_is_read_once_a_callback_has_closed_the_relay(void **state)
{
	/* With these callbacks, the relay is closed as soon as its queue has drained. */
	static const struct relay_ops close_when_drained_ops = {relay_on_data, relay_on_eof,
								relay_close, relay_on_closed};
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	f->relay.ops = &close_when_drained_ops;
	f->accepts_data = true;
	assert_false(relay_write(&f->relay, zeros, LARGE_SIZE));
	assert_int_equal(sw_write_all(f->peer_fd, "late", 4), 0);
	sw_close_fd(&f->peer_fd);
	run_until(f, &f->closed);
	assert_int_equal(f->received.len, 0);
}

/* Closes the relay and reopens it on `fd`, which the relay then owns. */
static void reopen(struct fixture *f, int fd, bool should_read)
{
	relay_close(&f->relay);
	run_until(f, &f->closed);
	f->closed = false;
	assert_int_equal(relay_open(&f->relay, &f->loop, fd, should_read, &ops, NULL), 0);
}

static void a_pipe_is_closed_when_writing_ends(void **state)
{
	struct fixture *f = *state;
	int ends[2];

	assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
	reopen(f, ends[1], /* should_read */ false);
	assert_true(relay_reading_has_ended(&f->relay));
	relay_end_writing(&f->relay);
	run_until(f, &f->closed);
	assert_int_equal(read(ends[0], &(char){0}, 1), 0);
	close(ends[0]);
}

static void a_pipe_is_drained_and_closed_without_further_callbacks(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);
	ssize_t total_read = 0, n;
	int ends[2];

	assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
	reopen(f, ends[1], /* should_read */ false);
	assert_false(relay_write(&f->relay, zeros, LARGE_SIZE));
	relay_end_writing(&f->relay);
	assert_true(relay_write(&f->relay, "late", 4));
	while ((n = read(ends[0], zeros, LARGE_SIZE)) > 0) {
		total_read += n;
		uv_run(&f->loop, UV_RUN_NOWAIT);
	}
	close(ends[0]);
	assert_int_equal(total_read, LARGE_SIZE);
	assert_true(f->closed);
	assert_false(f->drained || f->got_eof);
}

static void a_write_only_relay_ignores_input_and_needs_no_callbacks(void **state)
{
	static const struct relay_ops no_ops = {0};
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);
	sw_autofree struct relay *r = sw_new(struct relay);
	int ends[2];

	signal(SIGPIPE, SIG_IGN);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	assert_int_equal(relay_open(r, &f->loop, ends[0], /* should_read */ false, &no_ops, NULL),
			 0);
	assert_false(uv_is_active((uv_handle_t *)&r->poll));
	assert_int_equal(sw_write_all(ends[1], "x", 1), 0);
	assert_false(relay_write(r, zeros, LARGE_SIZE));
	close(ends[1]);
	uv_run(&f->loop, UV_RUN_NOWAIT);
	assert_true(relay_is_drained(r));
	relay_close(r);
	uv_run(&f->loop, UV_RUN_NOWAIT);
	assert_int_equal(r->fd, -1);
}

static void a_relay_that_failed_to_open_does_nothing(void **state)
{
	struct fixture *f = *state;
	sw_autoclose int fd = open("/dev/null", O_RDWR);
	sw_autofree struct relay *r = sw_new(struct relay);

	assert_int_equal(relay_open(r, &f->loop, fd, /* should_read */ true, &ops, NULL),
			 SW_EUNSUPP);
	assert_false(relay_is_open(r));
	assert_true(relay_reading_has_ended(r));
	assert_true(relay_write(r, "x", 1));
	relay_close(r);
}

static void a_closed_relay_neither_offers_nor_writes_data(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(sw_write_all(f->peer_fd, "held", 4), 0);
	run_until(f, &f->relay.paused);
	f->accepts_data = true;
	relay_close(&f->relay);
	relay_resume(&f->relay);
	assert_true(relay_write(&f->relay, "x", 1));
	relay_end_writing(&f->relay);
	assert_int_equal(f->received.len, 0);
	assert_int_equal(read(f->peer_fd, &(char){0}, 1), -1);
}

static void a_failed_connection_does_not_overwrite_held_data(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	f->expected_errno = ECONNRESET;
	assert_int_equal(sw_write_all(f->peer_fd, "one", 3), 0);
	run_until(f, &f->relay.paused);
	assert_int_equal(sw_write_all(f->peer_fd, "two", 3), 0);
	assert_false(relay_write(&f->relay, zeros, LARGE_SIZE));
	sw_close_fd(&f->peer_fd);
	run_until(f, &f->drained);
	f->accepts_data = true;
	relay_resume(&f->relay);
	relay_resume(&f->relay);
	run_until(f, &f->got_eof);
	assert_string_equal(sw_buf_str(&f->received), "onetwo");
	assert_false(uv_is_active((uv_handle_t *)&f->relay.poll));
}

static void the_end_of_input_is_reported_once(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *zeros = sw_alloc(LARGE_SIZE);

	signal(SIGPIPE, SIG_IGN);
	assert_int_equal(shutdown(f->peer_fd, SHUT_WR), 0);
	run_until(f, &f->got_eof);
	f->got_eof = false;
	assert_false(relay_write(&f->relay, zeros, LARGE_SIZE));
	sw_close_fd(&f->peer_fd);
	run_until(f, &f->drained);
	assert_false(f->got_eof);
}

static void a_closed_terminal_counts_as_end_of_file(void **state)
{
	struct fixture *f = *state;
	int master, slave;

	assert_int_equal(openpty(&master, &slave, NULL, NULL, NULL), 0);
	reopen(f, master, /* should_read */ true);
	close(slave);
	run_until(f, &f->got_eof);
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
		cmocka_unit_test_setup_teardown(
			a_connection_reset_is_reported_and_unblocks_the_writer, setup, teardown),
		cmocka_unit_test_setup_teardown(
			nothing_is_read_once_a_callback_has_closed_the_relay, setup, teardown),
		cmocka_unit_test_setup_teardown(a_pipe_is_closed_when_writing_ends, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_pipe_is_drained_and_closed_without_further_callbacks, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_write_only_relay_ignores_input_and_needs_no_callbacks, setup, teardown),
		cmocka_unit_test_setup_teardown(a_relay_that_failed_to_open_does_nothing, setup,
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
