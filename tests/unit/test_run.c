// links: proto
/* Tests sw_run and the client of credential helpers, with children that misbehave. */
#include "base/run.h"
#include "base/str.h"
#include "proto/image/credential_helper.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <cmocka.h>

#define SHELL(script) ((char *[]){"sh", "-c", script, NULL})

enum { AMPLE_MS = 100000, LARGE_BYTES = 4 << 20 /* more than any pipe holds */ };

static struct sw_error err;

static char *large_text(void)
{
	return memset(sw_alloc(LARGE_BYTES + 1), 'x', LARGE_BYTES);
}

/* This process is a subreaper, so it inherits the grandchild whose pid is in `output`. */
static int signal_that_ended(const struct sw_buf *output)
{
	pid_t pid = (pid_t)strtol(sw_buf_str(output), NULL, 10);
	int status = 0;

	assert_true(pid > 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return WTERMSIG(status);
}

static int expect_no_child(void **state)
{
	(void)state;
	return waitpid(-1, NULL, WNOHANG) == -1 ? 0 : -1;
}

static void input_output_errors_and_status_are_passed(void **state)
{
	sw_autofree char *input = large_text();
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(LARGE_BYTES), errors = SW_BUF_INIT(4);
	struct sw_run run = {.argv = SHELL("echo broken >&2; cat; exit 3"),
			     .input = input,
			     .output = &output,
			     .errors = &errors,
			     .timeout_ms = AMPLE_MS};

	(void)state;
	assert_int_equal(sw_run(&run, &err), 0);
	assert_int_equal(run.status, 3);
	assert_true(sw_streq(sw_buf_str(&output), input));
	assert_string_equal(sw_buf_str(&errors), "brok");
}

static void a_child_that_ignores_its_input_raises_no_sigpipe(void **state)
{
	sw_autofree char *input = large_text();
	struct sw_run run = {
		.argv = SHELL("exec <&-; sleep 0.1"), .input = input, .timeout_ms = AMPLE_MS};

	(void)state;
	assert_int_equal(sw_run(&run, &err), 0);
	assert_int_equal(run.status, 0);
}

static void a_child_that_hangs_is_killed_at_the_deadline(void **state)
{
	sw_autofree char *input = large_text();
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(100);
	struct sw_run run = {.argv = SHELL("exec sleep 1000 >&-"),
			     .input = input,
			     .output = &output,
			     .timeout_ms = 50};

	(void)state;
	assert_int_equal(sw_run(&run, &err), SW_ETIMEOUT);
	assert_string_equal(err.msg, "sh did not finish within 1 s");
	assert_int_equal(run.status, -1);
}

static void a_child_that_floods_is_stopped(void **state)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(5);
	struct sw_run run = {
		.argv = (char *[]){"yes", NULL}, .output = &output, .timeout_ms = AMPLE_MS};

	(void)state;
	assert_int_equal(sw_run(&run, &err), SW_ETOOBIG);
	assert_string_equal(err.msg, "yes printed more than 5 bytes");
	assert_string_equal(sw_buf_str(&output), "y\ny\ny");
}

static void a_flood_that_is_dropped_does_not_put_off_the_deadline(void **state)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(5);
	struct sw_run run = {.argv = (char *[]){"yes", NULL},
			     .output = &output,
			     .drops_excess_output = true,
			     .timeout_ms = 100};

	(void)state;
	assert_int_equal(sw_run(&run, &err), SW_ETIMEOUT);
}

static void a_grandchild_that_holds_the_pipe_is_neither_awaited_nor_killed(void **state)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(100);
	struct sw_run run = {
		.argv = SHELL("sleep 1000 & echo $!"), .output = &output, .timeout_ms = AMPLE_MS};

	(void)state;
	assert_int_equal(sw_run(&run, &err), 0);
	assert_int_equal(run.status, 0);
	assert_true(output.len > 0);
	kill((pid_t)strtol(sw_buf_str(&output), NULL, 10), SIGTERM);
	assert_int_equal(signal_that_ended(&output), SIGTERM);
}

static int cancel_after_output(struct sw_run *run, struct sw_error *unused)
{
	(void)unused;
	atomic_store((atomic_bool *)run->arg, run->output->len > 0);
	return 0;
}

static void cancellation_also_kills_the_grandchildren(void **state)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(100);
	atomic_bool cancel = false;
	struct sw_run run = {.argv = SHELL("sleep 1000 & echo $!; exec sleep 1000"),
			     .output = &output,
			     .timeout_ms = SW_RUN_NO_DEADLINE,
			     .cancel = &cancel,
			     .on_tick = cancel_after_output,
			     .tick_ms = 5,
			     .arg = &cancel};

	(void)state;
	assert_int_equal(sw_run(&run, &err), SW_ECANCELED);
	assert_int_equal(signal_that_ended(&output), SIGKILL);
}

static int refuse(struct sw_run *run, struct sw_error *ret_err)
{
	(void)run;
	return sw_fail(ret_err, SW_EFULL, "no room");
}

static void the_error_of_a_tick_stops_the_child(void **state)
{
	struct sw_run run = {.argv = SHELL("exec sleep 1000"),
			     .group = SW_RUN_IN_OUR_GROUP,
			     .timeout_ms = AMPLE_MS,
			     .on_tick = refuse,
			     .tick_ms = 5};

	(void)state;
	assert_int_equal(sw_run(&run, &err), SW_EFULL);
	assert_string_equal(err.msg, "no room");
}

static void a_daemon_lives_on_after_its_reply(void **state)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(100);
	struct sw_run run = {.argv = SHELL("echo $$ >&3; exec sleep 1000 3>&-"),
			     .output = &output,
			     .fds = (const int[]){-1, -1, -1, -1},
			     .n_fds = 4,
			     .daemon_reply_fd = 3,
			     .timeout_ms = AMPLE_MS};

	(void)state;
	assert_int_equal(sw_run(&run, &err), 0);
	kill(run.pid, SIGTERM);
	assert_int_equal(signal_that_ended(&output), SIGTERM);
}

static void a_credential_helper_that_hangs_is_named_with_a_timeout(void **state)
{
	const struct helper_request request = {
		.program = "sleep", .action = "1000", .input = "reg.example", .timeout_ms = 50};
	struct helper_answer answer;

	(void)state;
	assert_int_equal(credential_helper_ask(&request, &answer, &err), SW_ETIMEOUT);
	assert_string_equal(err.msg, "sleep did not finish within 1 s");
	assert_null(answer.login);
}

#define RUN_TEST(name) cmocka_unit_test_teardown(name, expect_no_child)

int main(void)
{
	const struct CMUnitTest tests[] = {
		RUN_TEST(input_output_errors_and_status_are_passed),
		RUN_TEST(a_child_that_ignores_its_input_raises_no_sigpipe),
		RUN_TEST(a_child_that_hangs_is_killed_at_the_deadline),
		RUN_TEST(a_child_that_floods_is_stopped),
		RUN_TEST(a_flood_that_is_dropped_does_not_put_off_the_deadline),
		RUN_TEST(a_grandchild_that_holds_the_pipe_is_neither_awaited_nor_killed),
		RUN_TEST(cancellation_also_kills_the_grandchildren),
		RUN_TEST(the_error_of_a_tick_stops_the_child),
		RUN_TEST(a_daemon_lives_on_after_its_reply),
		RUN_TEST(a_credential_helper_that_hangs_is_named_with_a_timeout),
	};

	signal(SIGPIPE, SIG_DFL);
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
