// links: cli
/* How long a command waits for its changes. The client is simulated. */
#include "base/backoff.h"
#include "cli/client.h"
#include "cli/command.h"
#include "cli/wait.h"
#include "proto/control.pb-c.h"
#include "proto/msg.h"
#include "tests/unit/frozen_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

enum { MINUTE_MS = 60 * 1000 };

static struct {
	const char *timeout;
	bool task_runs;
	bool stopped;
	bool shows_progress;  /* progress is printed, and the task had a predecessor that failed */
	unsigned disconnects; /* how many times the stream breaks before it stays open */
	unsigned streams;
} fake;

const char *cli_get(const struct cli *cli, const char *name)
{
	(void)cli;
	return strcmp(name, "timeout") == 0 ? fake.timeout : NULL;
}

bool cli_flag(const struct cli *cli, const char *name)
{
	(void)cli;
	return strcmp(name, "quiet") == 0 && !fake.shows_progress;
}

int cli_client(struct cli *cli, struct client **ret, struct sw_error *err)
{
	(void)cli, (void)err;
	*ret = NULL;
	return 0;
}

void client_stop(struct client *c)
{
	(void)c;
	fake.stopped = true;
}

void client_backoff_sleep(struct sw_backoff *b)
{
	(void)b;
	fake_now_ms += 100;
}

static void send_object(const struct client_stream_ops *ops, void *arg, Pb__Kind kind,
			ProtobufCMessage *object)
{
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;

	event.kind = kind;
	event.action =
		object != NULL ? PB__WATCH_EVENT__ACTION__PUT : PB__WATCH_EVENT__ACTION__SYNC;
	event.id = kind == PB__KIND__KIND_TASK ? ((Pb__Task *)object)->id : 5;
	event.time_ms = sw_wall_ms();
	if (object != NULL)
		event.object.len = msg_pack(object, &event.object.data);
	ops->on_message(&event.base, arg);
	free(event.object.data);
}

int client_stream(struct client *c, enum cli_method m, const ProtobufCMessage *request,
		  const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	Pb__TaskSpec spec = PB__TASK_SPEC__INIT;
	Pb__ServiceSpec service = PB__SERVICE_SPEC__INIT;
	Pb__Service s = PB__SERVICE__INIT;
	Pb__Task t = PB__TASK__INIT;

	(void)c, (void)request;
	if (m != METHOD_Watch)
		return 0;
	fake.streams++;
	s.id = t.service_id = 5;
	s.spec = &service;
	service.name = (char *)"web";
	service.task = &spec;
	service.replicas = 1;
	s.revision_id = t.revision_id = 6;
	t.id = 5;
	t.slot = 1;
	t.desired = PB__TASK_STATE__TASK_RUNNING;
	t.state = fake.task_runs ? PB__TASK_STATE__TASK_RUNNING : PB__TASK_STATE__TASK_PENDING;
	t.reachable = fake.task_runs;
	t.created_ms = t.running_ms = sw_wall_ms();
	send_object(ops, arg, PB__KIND__KIND_SERVICE, &s.base);
	if (fake.shows_progress) {
		Pb__Task failed = t;

		failed.id = 4;
		failed.desired = PB__TASK_STATE__TASK_SHUTDOWN;
		failed.state = PB__TASK_STATE__TASK_FAILED;
		failed.state_ms = sw_wall_ms();
		failed.message = (char *)"out of luck";
		send_object(ops, arg, PB__KIND__KIND_TASK, &failed.base);
		ops->on_tick(arg);
	}
	send_object(ops, arg, PB__KIND__KIND_TASK, &t.base);
	send_object(ops, arg, PB__KIND__KIND_NONE, NULL);
	if (fake.disconnects > 0) {
		fake.disconnects--;
		return sw_fail(err, SW_EUNAVAIL, "the leader has changed");
	}
	for (fake.stopped = false; !fake.stopped; fake_now_ms += ops->tick_ms)
		ops->on_tick(arg);
	return 0;
}

static int run_wait(uint64_t *ret_ms)
{
	struct cli cli = {0};
	struct sw_error err = {0};
	uint64_t started = fake_now_ms;
	int rc = wait_converged(&cli, 0, 5, false, &err);

	*ret_ms = fake_now_ms - started;
	return rc;
}

static void a_wait_respects_its_timeout(void **state)
{
	static const struct {
		const char *timeout;
		uint64_t ms;
	} rows[] = {
		{NULL, 10 * MINUTE_MS}, {"90s", 90 * 1000}, {"1h", 60 * MINUTE_MS}, {"500ms", 500}};
	uint64_t ms;

	(void)state;
	memset(&fake, 0, sizeof fake);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		fake.timeout = rows[i].timeout;
		assert_int_equal(run_wait(&ms), SW_ETIMEOUT);
		assert_in_range(ms, rows[i].ms, rows[i].ms + 200);
	}
	fake.timeout = "90";
	assert_int_equal(run_wait(&ms), SW_EINVAL);
}

static void a_task_that_runs_for_its_monitor_time_has_converged(void **state)
{
	uint64_t ms;

	(void)state;
	memset(&fake, 0, sizeof fake);
	fake.task_runs = true;
	fake.disconnects = 2;
	assert_int_equal(run_wait(&ms), 0);
	assert_in_range(ms, 5000, 5500);
	assert_int_equal(fake.streams, 3);
}

static void progress_ignores_partial_snapshots_and_shows_a_past_failure_only_once(void **state)
{
	int saved = dup(1), output = memfd_create("output", 0), rc;
	char text[1000] = "";
	const char *failure;
	uint64_t ms;

	(void)state;
	memset(&fake, 0, sizeof fake);
	fake.task_runs = fake.shows_progress = true;
	fflush(stdout);
	dup2(output, 1);
	rc = run_wait(&ms);
	fflush(stdout);
	dup2(saved, 1);
	assert_int_equal(rc, 0);
	assert_true(pread(output, text, sizeof text - 1, 0) > 0);
	assert_null(strstr(text, "0/1"));
	assert_non_null(failure = strstr(text, "out of luck"));
	assert_null(strstr(failure + 1, "out of luck"));
	close(output);
	close(saved);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_wait_respects_its_timeout),
		cmocka_unit_test(a_task_that_runs_for_its_monitor_time_has_converged),
		cmocka_unit_test(
			progress_ignores_partial_snapshots_and_shows_a_past_failure_only_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
