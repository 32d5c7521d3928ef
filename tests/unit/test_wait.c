// links: cli
/*
 * Tests how a CLI command waits for its changes to take effect, and what it prints meanwhile. The
 * client and the clock are simulated.
 *
 * The command watches the service with ID 5. A watch stream starts with a snapshot of the existing
 * objects, and then sends changes. A service has converged once its tasks are healthy or have been
 * running for the monitor period (5 s by default).
 */
#include "base/backoff.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/client/client.h"
#include "cli/deploy/wait.h"
#include "cli/deploy/wait_departures.h"
#include "cli/deploy/wait_http.h"
#include "cli/deploy/wait_kills.h"
#include "cli/deploy/wait_owners.h"
#include "cli/deploy/wait_routes.h"
#include "cli/output/aftermath.h"
#include "cli/output/way_back.h"
#include "proto/compose_rules.h"
#include "proto/condition/texts.h"
#include "proto/control.pb-c.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/unit/frozen_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

enum { MINUTE_MS = 60 * 1000 };

/* One step in the script of a watch stream. */
struct step {
	enum {
		END,       /* keeps advancing the clock until the command stops waiting */
		PUT,       /* reports that `object` was stored */
		DELETE,    /* reports that `object` was removed */
		SYNC,      /* completes a snapshot */
		TICK,      /* advances the clock */
		BREAK,     /* disconnects the stream once */
		OUTAGE,    /* disconnects the stream, and makes every reconnection fail */
		INTERRUPT, /* simulates Ctrl-C */
	} action;
	void *object;
};

static struct {
	/*
	 * The remaining steps. If this is NULL, client_call_streaming sends the "default stream"
	 * instead, which holds one service with one task.
	 */
	const struct step *script;
	Pb__WatchRequest request; /* the most recent request */
	int64_t clock_offset_ms;  /* how far the cluster's clock is ahead of ours */
	bool is_terminal;
	struct winsize window;
	char printed[4000];
	struct sw_error err;
	int exit_status;
	const char *timeout;  /* the value of --timeout */
	bool task_is_running; /* the default stream's task is running, not pending */
	bool stream_stopped;
	/* If set, the command prints progress, and the default stream includes a failed task. */
	bool shows_progress;
	unsigned n_disconnects; /* how many times the stream breaks before it stays open */
	unsigned n_streams;
	char **deployed_services; /* if set, the command has deployed these in a stack */
	bool has_replaced_data;
} fake;

static int exit_status;

/* Stands in for a command's options --timeout and --quiet. */
static struct waiting *new_command(void)
{
	static struct reporter out;
	static struct waiting waiting;

	exit_status = 0;
	out = (struct reporter){
		stdout, 1, stderr, "wait", &exit_status, .is_quiet = !fake.shows_progress};
	waiting = (struct waiting){.out = &out};
	if (fake.timeout != NULL) {
		int64_t ns;

		assert_true(unit_parse_duration(fake.timeout, &ns));
		waiting.timeout_ms = unit_ns_to_ms(ns);
	}
	waiting.deployed_services = fake.deployed_services;
	waiting.has_replaced_data = fake.has_replaced_data;
	waiting.began_ms = fake.has_replaced_data ? fake_now_ms : 0;
	return &waiting;
}

int isatty(int fd)
{
	return fd == STDOUT_FILENO && fake.is_terminal;
}

int ioctl(int fd, unsigned long request, ...)
{
	va_list args;

	assert_int_equal(fd, STDOUT_FILENO);
	assert_int_equal(request, TIOCGWINSZ);
	va_start(args, request);
	*va_arg(args, struct winsize *) = fake.window;
	va_end(args);
	return 0;
}

void aftermath_warn_about_tasks(struct waiting *waiting, const struct watch *observed)
{
	(void)waiting, (void)observed;
}

void kills_report_wait(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id)
{
	(void)waiting, (void)scope, (void)stack_id;
}

void kills_report_removed(struct waiting *waiting, uint64_t stack_id, uint64_t service_id)
{
	(void)waiting, (void)stack_id, (void)service_id;
}

int departures_wait(struct waiting *waiting, uint64_t id, const char *name, struct sw_error *err)
{
	(void)waiting, (void)id, (void)name, (void)err;
	return 0;
}

void http_report_routes(struct waiting *waiting, const struct ordered_map *services,
			const Pb__HttpListReply *list)
{
	(void)waiting, (void)services, (void)list;
}

int routes_await(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id,
		 Pb__HttpListReply **ret, struct sw_error *err)
{
	(void)waiting, (void)scope, (void)stack_id, (void)ret, (void)err;
	return 0;
}

int routes_explain_failure(struct waiting *waiting, const struct wait_scope *scope,
			   uint64_t stack_id, struct sw_error *err)
{
	(void)waiting, (void)scope, (void)stack_id;
	return err->code;
}

void owners_explain_failure(struct waiting *waiting, const struct wait_scope *scope)
{
	(void)waiting, (void)scope;
}

int aftermath_report(struct waiting *waiting, const struct watch *observed, uint64_t stack_id,
		     uint64_t service_id, int64_t began_ms, bool prints_addresses,
		     struct sw_error *err)
{
	(void)stack_id, (void)service_id, (void)began_ms;
	(void)waiting, (void)observed, (void)prints_addresses, (void)err;
	return 0;
}

void client_cancel_call(struct client *c)
{
	(void)c;
	fake.stream_stopped = true;
}

/* These stacks all have an earlier generation. data/commands/failed_deploy.txt has one without. */
bool way_back_is_missing(struct client *client, uint64_t stack_id)
{
	(void)client;
	(void)stack_id;
	return false;
}

const char *way_back_find_edited_secret(struct client *client, const Pb__Service *failed)
{
	(void)client, (void)failed;
	return NULL;
}

struct finding_hints way_back_judge(struct client *client, uint64_t stack_id,
				    const Pb__Service *failed)
{
	(void)client, (void)stack_id, (void)failed;
	return (struct finding_hints){0};
}

void client_backoff_sleep(struct sw_backoff *b)
{
	assert_int_equal(b->first_ms, 50);
	assert_int_equal(b->max_ms, 1000);
	fake_now_ms += 100;
}

/* Sends `object` or, if `object` is NULL, the SYNC event that completes the snapshot. */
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

static void send_step(const struct client_stream_ops *ops, void *arg, const struct step *step)
{
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;
	const ProtobufCMessage *object = step->object;

	event.time_ms = sw_wall_ms() + fake.clock_offset_ms;
	event.action = step->action == PUT    ? PB__WATCH_EVENT__ACTION__PUT
		       : step->action == SYNC ? PB__WATCH_EVENT__ACTION__SYNC
					      : PB__WATCH_EVENT__ACTION__REMOVE;
	if (object != NULL) {
		bool is_task = object->descriptor == &pb__task__descriptor;

		event.kind = is_task ? PB__KIND__KIND_TASK : PB__KIND__KIND_SERVICE;
		event.id = is_task ? ((const Pb__Task *)object)->id
				   : ((const Pb__Service *)object)->id;
		event.object.len = msg_pack(object, &event.object.data);
	}
	ops->on_message(&event.base, arg);
	free(event.object.data);
}

static int play_script(const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	for (fake.stream_stopped = false; !fake.stream_stopped;) {
		const struct step *step = fake.script;

		if (step->action != END && step->action != OUTAGE)
			fake.script++;
		if (step->action == BREAK || step->action == OUTAGE)
			return sw_fail(err, SW_EUNAVAIL, "the leader has changed");
		if (step->action == INTERRUPT) {
			ops->on_interrupt(arg);
		} else if (step->action == END || step->action == TICK) {
			fake_now_ms += ops->tick_ms;
			ops->on_tick(arg);
		} else {
			send_step(ops, arg, step);
		}
	}
	return 0;
}

int client_call_streaming(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			  const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	Pb__TaskSpec task_spec = PB__TASK_SPEC__INIT;
	Pb__ServiceSpec service_spec = PB__SERVICE_SPEC__INIT;
	Pb__Service s = PB__SERVICE__INIT;
	Pb__Task t = PB__TASK__INIT;

	(void)c;
	if (m != METHOD_Watch) {
		Pb__LogLine line = PB__LOG_LINE__INIT;

		assert_int_equal(((const Pb__LogsRequest *)request)->tail, 10);
		assert_in_range(ops->timeout_ms, 20000, 30000);
		line.line = (ProtobufCBinaryData){strlen("panic"), (uint8_t *)"panic"};
		ops->on_message(&line.base, arg);
		return 0;
	}
	fake.n_streams++;
	fake.request = *(const Pb__WatchRequest *)request;
	if (fake.script != NULL)
		return play_script(ops, arg, err);
	s.id = t.service_id = 5;
	s.spec = &service_spec;
	service_spec.name = (char *)"web";
	service_spec.task = &task_spec;
	service_spec.replicas = 1;
	s.revision_id = t.revision_id = 6;
	t.id = 5;
	t.slot = 1;
	t.desired = PB__TASK_STATE__TASK_RUNNING;
	t.state =
		fake.task_is_running ? PB__TASK_STATE__TASK_RUNNING : PB__TASK_STATE__TASK_PENDING;
	t.reachable = fake.task_is_running;
	t.created_ms = t.running_ms = sw_wall_ms();
	send_object(ops, arg, PB__KIND__KIND_SERVICE, &s.base);
	if (fake.shows_progress) {
		Pb__Task failed_task = t;

		failed_task.id = 4;
		failed_task.desired = PB__TASK_STATE__TASK_SHUTDOWN;
		failed_task.state = PB__TASK_STATE__TASK_FAILED;
		failed_task.state_ms = sw_wall_ms();
		failed_task.message = (char *)"fake error";
		send_object(ops, arg, PB__KIND__KIND_TASK, &failed_task.base);
		ops->on_tick(arg);
	}
	send_object(ops, arg, PB__KIND__KIND_TASK, &t.base);
	send_object(ops, arg, PB__KIND__KIND_NONE, NULL);
	if (fake.n_disconnects > 0) {
		fake.n_disconnects--;
		return sw_fail(err, SW_EUNAVAIL, "the leader has changed");
	}
	for (fake.stream_stopped = false; !fake.stream_stopped; fake_now_ms += ops->tick_ms)
		ops->on_tick(arg);
	return 0;
}

static int wait_with_default_stream(uint64_t *ret_elapsed_ms)
{
	struct sw_error err = {0};
	uint64_t started_ms = fake_now_ms;
	int rc = wait_until_converged(new_command(), 0, 5, false, &err);

	*ret_elapsed_ms = fake_now_ms - started_ms;
	return rc;
}

static void a_wait_respects_its_timeout(void **state)
{
	static const struct {
		const char *timeout;
		uint64_t timeout_ms;
	} rows[] = {
		{NULL, 10 * MINUTE_MS}, {"90s", 90 * 1000}, {"1h", 60 * MINUTE_MS}, {"500ms", 500}};
	uint64_t elapsed_ms;

	(void)state;
	memset(&fake, 0, sizeof fake);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		fake.timeout = rows[i].timeout;
		assert_int_equal(wait_with_default_stream(&elapsed_ms), SW_ETIMEOUT);
		assert_in_range(elapsed_ms, rows[i].timeout_ms, rows[i].timeout_ms + 200);
	}
}

#define SCRIPT(...) ((const struct step[]){__VA_ARGS__, {END, NULL}})

/* A service with one replica, whose task has just started. */
struct test_service {
	Pb__ServiceSpec spec;
	Pb__Service service;
	Pb__Task task;
};

static void service_init(struct test_service *s, uint64_t id, const char *name)
{
	*s = (struct test_service){PB__SERVICE_SPEC__INIT, PB__SERVICE__INIT, PB__TASK__INIT};
	s->spec.name = (char *)name;
	s->spec.replicas = s->task.slot = 1;
	s->service.spec = &s->spec;
	s->service.id = s->task.service_id = s->task.id = id;
	s->task.desired = s->task.state = PB__TASK_STATE__TASK_RUNNING;
	s->task.reachable = true;
	s->task.state_ms = s->task.running_ms = sw_wall_ms() + fake.clock_offset_ms;
}

static void reset_fake(const char *timeout)
{
	memset(&fake, 0, sizeof fake);
	fake.timeout = timeout;
}

/*
 * Plays `script` while the command waits for the object with ID 5. To wait for the removal of that
 * object, pass its kind as `removed_kind`. To wait for convergence, pass KIND_NONE. The output is
 * stored in `fake.printed`.
 */
static int run_script(Pb__Kind removed_kind, const struct step *script)
{
	sw_autoclose int saved_out = dup(1), saved_err = dup(2),
			 output_fd = memfd_create("output", 0);
	bool is_for_stack = fake.deployed_services != NULL;
	int rc;

	fake.script = script;
	fflush(stdout);
	dup2(output_fd, 1);
	dup2(output_fd, 2);
	rc = removed_kind != PB__KIND__KIND_NONE
		     ? wait_until_removed(new_command(), removed_kind, 5, "web", &fake.err)
		     : wait_until_converged(new_command(), is_for_stack ? 1 : 0,
					    is_for_stack ? 0 : 5, false, &fake.err);
	fflush(stdout);
	dup2(saved_out, 1);
	dup2(saved_err, 2);
	memset(fake.printed, 0, sizeof fake.printed);
	assert_true(pread(output_fd, fake.printed, sizeof fake.printed - 1, 0) >= 0);
	fake.exit_status = exit_status;
	return rc;
}

/* Plays `script`, and checks the result of the wait and how long the wait took. */
static void expect_wait_result(const struct step *script, int expected_rc,
			       uint64_t expected_elapsed_ms)
{
	uint64_t started_ms = fake_now_ms;

	assert_int_equal(run_script(PB__KIND__KIND_NONE, script), expected_rc);
	assert_int_equal(fake_now_ms - started_ms, expected_elapsed_ms);
}

static void a_wait_times_out_while_no_manager_answers(void **state)
{
	(void)state;
	reset_fake("1s");
	expect_wait_result(SCRIPT({OUTAGE, NULL}), SW_ETIMEOUT, 1000);
	assert_int_equal(fake.n_streams, 10);
}

static void the_monitor_period_comes_from_the_environment_and_uses_the_cluster_clock(void **state)
{
	struct test_service web;
	const struct step *script = SCRIPT({PUT, &web.service}, {PUT, &web.task}, {SYNC, NULL});

	(void)state;
	reset_fake("10s");
	fake.clock_offset_ms = MINUTE_MS;
	service_init(&web, 5, "web");
	setenv("SWARM_MONITOR", "0s", 1);
	expect_wait_result(script, 0, 0);
	setenv("SWARM_MONITOR", "2s", 1);
	expect_wait_result(script, 0, 2000);
	setenv("SWARM_MONITOR", "-2s", 1);
	expect_wait_result(script, SW_EINVAL, 0);
	unsetenv("SWARM_MONITOR");
}

static void objects_that_are_gone_do_not_affect_the_outcome(void **state)
{
	struct test_service web, db;

	(void)state;
	reset_fake("1s");
	service_init(&web, 5, "web");
	service_init(&db, 6, "db");
	web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	expect_wait_result(SCRIPT({PUT, &web.service}, {PUT, &web.task}, {PUT, &db.service},
				  {SYNC, NULL}, {TICK, NULL}, {DELETE, &db.service}),
			   0, 100);
	expect_wait_result(SCRIPT({PUT, &db.service}, {SYNC, NULL}, {BREAK, NULL},
				  {PUT, &web.service}, {PUT, &web.task}, {SYNC, NULL}),
			   0, 100);
	/*
	 * After a reconnect, the command must forget the old snapshot, and wait until the new one
	 * is complete.
	 */
	expect_wait_result(SCRIPT({PUT, &web.task}, {SYNC, NULL}, {BREAK, NULL},
				  {PUT, &web.service}, {SYNC, NULL}),
			   SW_ETIMEOUT, 1000);
	expect_wait_result(SCRIPT({SYNC, NULL}, {BREAK, NULL}, {PUT, &web.service},
				  {PUT, &web.task}, {PUT, &db.service}, {SYNC, NULL}),
			   SW_ETIMEOUT, 1000);
}

static void an_update_that_is_resumed_during_the_wait_can_still_succeed(void **state)
{
	Pb__UpdateStatus update = PB__UPDATE_STATUS__INIT;
	struct test_service paused_web, web, db;

	(void)state;
	reset_fake("10s");
	service_init(&paused_web, 5, "web");
	service_init(&web, 5, "web");
	service_init(&db, 6, "db");
	update.state = PB__UPDATE_STATE__UPDATE_PAUSED;
	paused_web.service.update = &update;
	expect_wait_result(SCRIPT({PUT, &paused_web.service}, {PUT, &web.task}, {PUT, &db.service},
				  {PUT, &db.task}, {SYNC, NULL}, {PUT, &web.service}),
			   0, 5000);
}

static void a_change_that_a_later_command_overtakes_has_not_converged(void **state)
{
	struct test_service web, later, db;

	(void)state;
	reset_fake("10s");
	fake.shows_progress = true;
	fake.deployed_services = (char *[]){"web", "db", NULL};
	service_init(&web, 5, "web");
	service_init(&later, 5, "web");
	later.task.revision_id = ++later.service.revision_id;
	later.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	expect_wait_result(SCRIPT({PUT, &web.service}, {SYNC, NULL}, {PUT, &later.service},
				  {PUT, &later.task}),
			   SW_EPRECOND, 0);
	assert_string_equal(fake.err.msg,
			    "another command has changed service web before this change converged");
	assert_null(strstr(fake.printed, "converged"));
	expect_wait_result(SCRIPT({PUT, &web.service}, {SYNC, NULL}, {BREAK, NULL}, {SYNC, NULL}),
			   SW_EPRECOND, 100);
	assert_string_equal(fake.err.msg,
			    "another command has removed service web before this change converged");

	/* A service that has converged may change again. */
	service_init(&db, 6, "db");
	web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	expect_wait_result(SCRIPT({PUT, &web.service}, {PUT, &web.task}, {PUT, &db.service},
				  {PUT, &db.task}, {SYNC, NULL}, {PUT, &later.service},
				  {PUT, &later.task}),
			   0, 5000);
}

static void an_earlier_failure_counts_only_in_a_service_that_is_deployed(void **state)
{
	Pb__UpdateStatus update = PB__UPDATE_STATUS__INIT;
	struct test_service web, db;
	const struct step *script = SCRIPT({PUT, &web.service}, {PUT, &web.task},
					   {PUT, &db.service}, {PUT, &db.task}, {SYNC, NULL});

	(void)state;
	reset_fake("10s");
	service_init(&web, 5, "web");
	service_init(&db, 6, "db");
	web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	update.state = PB__UPDATE_STATE__UPDATE_PAUSED;
	db.service.update = &update;
	fake.deployed_services = (char *[]){"web", "db", NULL};
	expect_wait_result(script, SW_EPRECOND, 0);
	assert_int_equal(fake.exit_status, EXIT_PAUSED);

	fake.deployed_services = (char *[]){"web", NULL};
	expect_wait_result(script, 0, 0);
	assert_null(strstr(fake.printed, "db has failed")); /* that is left to `status` */
	db.service.removing = true;
	expect_wait_result(script, 0, 0);
	assert_string_equal(fake.printed, "");
}

static void a_change_of_data_answers_only_for_later_failures(void **state)
{
	Pb__UpdateStatus update = PB__UPDATE_STATUS__INIT;
	struct test_service web, once;
	const struct step *script = SCRIPT({PUT, &web.service}, {PUT, &web.task},
					   {PUT, &once.service}, {PUT, &once.task}, {SYNC, NULL});

	(void)state;
	reset_fake("10s");
	fake.has_replaced_data = true;
	fake.deployed_services = (char *[]){"web", "once", NULL};
	service_init(&web, 5, "web");
	service_init(&once, 6, "once");
	web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	once.task.desired = PB__TASK_STATE__TASK_SHUTDOWN;
	once.task.state = PB__TASK_STATE__TASK_FAILED;
	once.task.successor = PB__SUCCESSOR__SUCCESSOR_REFUSED;
	once.task.updated_ms = sw_wall_ms();
	expect_wait_result(script, SW_EPRECOND, 0);
	once.task.state_ms -= MINUTE_MS;
	expect_wait_result(script, 0, 0);

	update.state = PB__UPDATE_STATE__UPDATE_PAUSED;
	once.service.update = &update;
	once.service.updated_ms = sw_wall_ms();
	expect_wait_result(script, SW_EPRECOND, 0);
	once.service.updated_ms -= MINUTE_MS;
	expect_wait_result(script, 0, 0);

	/* A service that can't start without the failed one is the command's concern. */
	web.service.blocked_by = web.service.blocked_reason = "once";
	web.task.state = PB__TASK_STATE__TASK_PENDING;
	expect_wait_result(script, SW_EPRECOND, 0);
}

#define DOWN_TEXT    "its volume \"db\" is on n1, which has been down since 2027-01-09 06:00 UTC. "
#define REMOVED_TEXT "its volume \"db\" was on a node that has been removed. "
#define FORGET_TEXT  "To start with an empty volume elsewhere, run: swarmctl volume forget db"

static void a_wait_for_lost_data_ends_with_the_ways_on(void **state)
{
	struct test_service web, db;
	const struct step *script =
		SCRIPT({PUT, &web.service}, {PUT, &db.service}, {PUT, &db.task}, {SYNC, NULL});

	(void)state;
	reset_fake("60s");
	service_init(&web, 5, "web");
	service_init(&db, 6, "db");
	web.service.blocked_by = web.service.blocked_reason = "db";
	db.task.state = PB__TASK_STATE__TASK_PENDING;
	db.task.running_ms = 0;
	db.task.message = DOWN_TEXT FORGET_TEXT;
	fake.deployed_services = (char *[]){"web", "db", NULL};
	/* A deploy gives the node the time to return. */
	expect_wait_result(script, SW_ETIMEOUT, MINUTE_MS);

	for (int is_removed = 0; is_removed < 2; is_removed++) {
		uint64_t started_ms = fake_now_ms;

		fake.has_replaced_data = !is_removed;
		db.task.message = is_removed ? REMOVED_TEXT FORGET_TEXT : DOWN_TEXT FORGET_TEXT;
		assert_int_equal(run_script(PB__KIND__KIND_NONE, script), SW_ETIMEOUT);
		assert_in_range(fake_now_ms - started_ms, 5000, 7000);
		assert_non_null(strstr(fake.printed, FORGET_TEXT));
		assert_string_equal(fake.err.msg,
				    "db can't start until you decide about its data; for the "
				    "choices, run: swarmctl status");
	}

	/* A restore has done its part, even if other data is gone for good. */
	fake.has_replaced_data = true;
	assert_int_equal(run_script(PB__KIND__KIND_NONE, script), 0);
	assert_non_null(strstr(fake.printed, "db does not run: " REMOVED_TEXT FORGET_TEXT));
	assert_non_null(strstr(fake.printed, "web does not run: db"));
}

static void a_failed_wait_shows_the_output_of_a_program_that_exited(void **state)
{
	static const struct {
		bool has_started;
		Pb__TaskHealth health;
		const char *printed;
	} rows[] = {
		{true, PB__TASK_HEALTH__HEALTH_NONE,
		 "web.1: failed: oops\nLast output of web.1:\n    panic\n"},
		{true, PB__TASK_HEALTH__HEALTH_UNHEALTHY,
		 "web.1: failed: oops\nLast output of web.1:\n    panic\n"},
		{false, PB__TASK_HEALTH__HEALTH_STARTING,
		 "web.1: failed: oops\nLast output of web.1:\n    panic\n"},
	};
	struct test_service web, db;
	Pb__Task failed_db_task;

	(void)state;
	reset_fake("1s");
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		service_init(&web, 5, "web");
		web.task.desired = PB__TASK_STATE__TASK_SHUTDOWN;
		web.task.state = PB__TASK_STATE__TASK_FAILED;
		web.task.message = (char *)"oops";
		failed_db_task = web.task;
		web.task.health = rows[i].health;
		web.task.running_ms = rows[i].has_started ? sw_wall_ms() : 0;
		/* The failure in db is not reported, because that service has recovered. */
		service_init(&db, 6, "db");
		db.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
		failed_db_task.id = 7;
		failed_db_task.service_id = 6;
		failed_db_task.running_ms = 0;
		/*
		 * The failure in web is reported even though it happened before the stream
		 * reconnected.
		 */
		expect_wait_result(SCRIPT({SYNC, NULL}, {BREAK, NULL}, {PUT, &web.service},
					  {PUT, &web.task}, {PUT, &db.service}, {PUT, &db.task},
					  {PUT, &failed_db_task}, {SYNC, NULL}),
				   SW_ETIMEOUT, 1000);
		assert_string_equal(fake.printed, rows[i].printed);
	}
}

static size_t count_printed(const char *text)
{
	size_t n = 0;

	for (const char *p = fake.printed; (p = strstr(p, text)) != NULL; p++)
		n++;
	return n;
}

static void a_progress_line_is_printed_only_when_it_changes(void **state)
{
	struct test_service web, db;

	(void)state;
	reset_fake("10s");
	fake.shows_progress = true;
	service_init(&web, 5, "web");
	service_init(&db, 6, "db");
	db.spec.replicas = 0;
	expect_wait_result(SCRIPT({PUT, &web.service}, {PUT, &db.service}, {SYNC, NULL},
				  {TICK, NULL}, {PUT, &web.service}, {TICK, NULL},
				  {PUT, &web.task}),
			   0, 5000);
	assert_memory_equal(fake.printed, "db ", 3);
	assert_int_equal(count_printed("db "), 1);
	assert_int_equal(count_printed("0/1"), 1);
	assert_int_equal(count_printed("1/1"), 2); /* before and after the monitor period */
}

static void a_terminal_shows_one_table_that_fits_its_window(void **state)
{
	static const struct {
		struct winsize window;
		const char *erase_sequence; /* the escape sequence that erases the previous table */
		size_t n_db_lines;          /* how many times the row for db is printed */
	} rows[] = {
		{{.ws_row = 5, .ws_col = 80}, "\033[4A\033[J", 2},
		/* If the table does not fit, converged services are hidden first. */
		{{.ws_row = 4, .ws_col = 80}, "\033[3A\033[J", 1},
		/* An unknown size counts as 80 by 24, which has room for the footer. */
		{{.ws_row = 4}, "\033[5A\033[J", 2},
		{{.ws_col = 10}, "\033[5A\033[J", 2},
	};
	struct test_service web, db, idle;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		reset_fake("10s");
		fake.shows_progress = fake.is_terminal = true;
		fake.window = rows[i].window;
		service_init(&web, 5, "web");
		service_init(&db, 6, "db");
		service_init(&idle, 7, "idle");
		db.spec.replicas = idle.spec.replicas = 0;
		expect_wait_result(SCRIPT({PUT, &web.service}, {PUT, &web.task}, {PUT, &db.service},
					  {PUT, &idle.service}, {SYNC, NULL}),
				   0, 5000);
		assert_int_equal(count_printed("TASKS STATE"), 2);
		assert_int_equal(count_printed(rows[i].erase_sequence), 1);
		assert_int_equal(count_printed("\ndb "), rows[i].n_db_lines);
	}
}

static void the_wait_for_a_removal_ends_when_the_object_is_gone(void **state)
{
	const Pb__Kind service_kind = PB__KIND__KIND_SERVICE;
	struct test_service web, db;
	uint64_t started_ms = fake_now_ms;

	(void)state;
	reset_fake("1s");
	fake.shows_progress = true;
	service_init(&web, 5, "web");
	service_init(&db, 6, "db");
	/* The object is already gone when the wait begins. */
	assert_int_equal(run_script(PB__KIND__KIND_STACK, SCRIPT({SYNC, NULL})), 0);
	assert_int_equal(fake.request.stack_id, 5);
	assert_int_equal(fake.request.service_id, 0);
	/* The object is removed during the wait. */
	assert_int_equal(run_script(service_kind, SCRIPT({PUT, &web.service}, {SYNC, NULL},
							 {DELETE, &web.service})),
			 0);
	assert_int_equal(fake.script->action, END);
	assert_int_equal(fake.request.stack_id, 0);
	assert_int_equal(fake.request.service_id, 5);
	assert_int_equal(fake_now_ms, started_ms);
	/* The object is removed while the stream is disconnected. */
	assert_int_equal(run_script(service_kind, SCRIPT({PUT, &web.service}, {SYNC, NULL},
							 {BREAK, NULL}, {SYNC, NULL})),
			 0);
	/* Only other objects are removed. */
	assert_int_equal(
		run_script(service_kind,
			   SCRIPT({PUT, &db.service}, {PUT, &web.service}, {SYNC, NULL},
				  {TICK, NULL}, {DELETE, &db.service}, {DELETE, &web.task})),
		SW_ETIMEOUT);
	assert_string_equal(fake.err.msg, "web is still being removed");
	assert_string_equal(fake.printed, "");
	/* The user presses Ctrl-C. */
	assert_int_equal(run_script(service_kind, SCRIPT({INTERRUPT, NULL})), 0);
	assert_int_equal(fake.exit_status, EXIT_INTERRUPTED);
}

static void a_service_converges_once_its_task_has_run_for_the_monitor_period(void **state)
{
	uint64_t elapsed_ms;

	(void)state;
	memset(&fake, 0, sizeof fake);
	fake.task_is_running = true;
	fake.n_disconnects = 2;
	assert_int_equal(wait_with_default_stream(&elapsed_ms), 0);
	assert_in_range(elapsed_ms, 5000, 5500);
	assert_int_equal(fake.n_streams, 3);
}

static void the_progress_display_ignores_partial_snapshots_and_shows_a_failure_once(void **state)
{
	int saved_out = dup(1), output_fd = memfd_create("output", 0), rc;
	char text[1000] = "";
	const char *failure;
	uint64_t elapsed_ms;

	(void)state;
	memset(&fake, 0, sizeof fake);
	fake.task_is_running = fake.shows_progress = true;
	fflush(stdout);
	dup2(output_fd, 1);
	rc = wait_with_default_stream(&elapsed_ms);
	fflush(stdout);
	dup2(saved_out, 1);
	assert_int_equal(rc, 0);
	assert_true(pread(output_fd, text, sizeof text - 1, 0) > 0);
	assert_null(strstr(text, "0/1"));
	assert_non_null(failure = strstr(text, "fake error"));
	assert_null(strstr(failure + 1, "fake error"));
	close(output_fd);
	close(saved_out);
}

/* An update under Compose's rules. The new task has just started beside the old one. */
struct test_update {
	struct test_service web;
	Pb__Task old, other;
	Pb__UpdateStatus status;
	Pb__UpdateConfig config;
	Pb__TaskSpec task_spec;
	Pb__ContainerSpec container;
	Pb__PortConfig port, *ports[1];
	Pb__KeyValue rules, *labels[1];
};

static void update_init(struct test_update *u)
{
	reset_fake("1s");
	fake.shows_progress = true;
	*u = (struct test_update){.status = PB__UPDATE_STATUS__INIT,
				  .config = PB__UPDATE_CONFIG__INIT,
				  .task_spec = PB__TASK_SPEC__INIT,
				  .container = PB__CONTAINER_SPEC__INIT,
				  .port = PB__PORT_CONFIG__INIT,
				  .ports = {&u->port},
				  .rules = PB__KEY_VALUE__INIT,
				  .labels = {&u->rules}};
	service_init(&u->web, 5, "web");
	u->rules.key = (char *)RULES_LABEL;
	u->rules.value = (char *)RULES_COMPOSE;
	u->task_spec.container = &u->container;
	u->web.spec.task = &u->task_spec;
	u->web.spec.labels = u->labels;
	u->web.spec.ports = u->ports;
	u->web.spec.n_labels = u->web.spec.n_ports = 1;
	u->status.state = PB__UPDATE_STATE__UPDATE_RUNNING;
	u->web.service.update = &u->status;
	u->web.service.revision_id = u->web.task.revision_id = 2;
	u->web.task.created_ms = u->web.task.running_ms - 100;
	u->web.task.awaits_ports = true;
	u->old = u->web.task;
	u->old.id = 4;
	u->old.revision_id = 1;
	u->old.desired = PB__TASK_STATE__TASK_SHUTDOWN;
	u->old.updated_ms = u->web.task.running_ms;
	u->old.state_ms = u->old.running_ms = u->old.created_ms = sw_wall_ms() - MINUTE_MS;
	u->other = u->web.task;
	u->other.id = 6;
	u->other.service_id = 9; /* so it plays no part yet */
}

/* Checks what the first tick prints. `state` is the start of the service's state. */
static void expect_state(struct test_update *u, const char *state)
{
	sw_autofree char *text = sw_asprintf("   %s", state);

	assert_int_equal(
		run_script(PB__KIND__KIND_NONE,
			   SCRIPT({PUT, &u->web.service}, {PUT, &u->web.task}, {PUT, &u->old},
				  {PUT, &u->other}, {SYNC, NULL}, {TICK, NULL}, {INTERRUPT, NULL})),
		0);
	if (strstr(fake.printed, text) == NULL ||
	    (strstr(fake.printed, "Ctrl-C") != NULL) != (strstr(state, "watching") != NULL))
		fail_msg("expected \"%s\", but got: %s", state, fake.printed);
	update_init(u);
}

static void serving_is_said_only_of_what_was_observed(void **state)
{
	struct test_update u;

	(void)state;
	update_init(&u);
	expect_state(&u, "serving; watching it for 5s\n");

	/* Nobody has looked at the port in these cases. */
	u.web.task.awaits_ports = false;
	expect_state(&u, "running; watching it for 5s\n");
	u.web.spec.n_ports = 0;
	expect_state(&u, "running; watching");
	u.port.protocol = PB__PROTOCOL__UDP;
	expect_state(&u, "running; watching");
	u.container.privileged = true;
	expect_state(&u, "running; watching");
	u.web.task.created_ms -= MINUTE_MS;
	expect_state(&u, "running; watching");
	u.web.task.awaits_ports = false;
	u.web.spec.update = &u.config;
	u.config._monitor_case = PB__UPDATE_CONFIG___MONITOR_MONITOR_MS;
	u.config.monitor_ms = 90000;
	expect_state(&u, "running; watching it for 1m30s\n");

	u.web.spec.update = &u.config;
	u.web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	expect_state(&u, "serving; watching");
	u.web.spec.n_ports = 0;
	u.web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	expect_state(&u, "healthy; watching");
	u.status.state = PB__UPDATE_STATE__ROLLBACK_RUNNING;
	expect_state(&u, "serving; watching");
}

static void nothing_is_watched_until_all_tasks_are_new_and_up(void **state)
{
	struct test_update u;

	(void)state;
	update_init(&u);
	u.web.task.reachable = false;
	expect_state(&u, "updating\n");
	u.web.task.state = PB__TASK_STATE__TASK_STARTING;
	expect_state(&u, "updating\n");
	u.web.task.restarts = 1;
	expect_state(&u, "updating\n");
	u.web.task.message = (char *)TASK_PORT_CLOSED "80";
	u.web.task.reason = PB__TASK_REASON__REASON_PORT_CLOSED;
	expect_state(&u, "updating: ");
	u.web.spec.replicas = 2;
	expect_state(&u, "updating\n");
	u.web.spec.replicas = u.other.slot = 2;
	u.other.service_id = 5;
	u.other.revision_id = 1;
	expect_state(&u, "updating\n");
	u.status.state = PB__UPDATE_STATE__ROLLBACK_RUNNING;
	u.status.automatic = true;
	expect_state(&u, "rolling back\n");
	u.web.spec.mode = PB__SERVICE_MODE__REPLICATED_JOB;
	u.web.service.update = NULL;
	expect_state(&u, "starting\n");
}

static void watching_is_explained_once_and_leaves_the_terminal_at_the_end(void **state)
{
	struct test_update u;
	Pb__Service done;
	Pb__Task ended;
	const struct step *script =
		SCRIPT({PUT, &u.web.service}, {PUT, &u.web.task}, {PUT, &u.old}, {SYNC, NULL},
		       {TICK, NULL}, {TICK, NULL}, {PUT, &ended}, {PUT, &done});

	(void)state;
	update_init(&u);
	u.web.task.health = PB__TASK_HEALTH__HEALTH_HEALTHY;
	done = u.web.service;
	done.update = NULL;
	ended = u.old;
	ended.state = PB__TASK_STATE__TASK_SHUTDOWN;
	assert_int_equal(run_script(PB__KIND__KIND_NONE, script), 0);
	assert_string_equal(fake.printed,
			    "web                        1/1   serving; watching it for 5s\n"
			    "Watching for early failures. Ctrl-C only ends this wait.\n"
			    "web                        1/1   converged\n");
	fake.is_terminal = true;
	fake.window = (struct winsize){.ws_row = 20, .ws_col = 50};
	assert_int_equal(run_script(PB__KIND__KIND_NONE, script), 0);
	assert_string_equal(fake.printed,
			    "SERVICE   TASKS STATE\n"
			    "web       1/1   serving; watching it for 5s\n"
			    "Watching for early failures. Ctrl-C only ends this wait.\n"
			    "\033[4A\033[J"
			    "SERVICE   TASKS STATE\n"
			    "web       1/1   converged\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_wait_respects_its_timeout),
		cmocka_unit_test(serving_is_said_only_of_what_was_observed),
		cmocka_unit_test(nothing_is_watched_until_all_tasks_are_new_and_up),
		cmocka_unit_test(watching_is_explained_once_and_leaves_the_terminal_at_the_end),
		cmocka_unit_test(a_wait_times_out_while_no_manager_answers),
		cmocka_unit_test(
			the_monitor_period_comes_from_the_environment_and_uses_the_cluster_clock),
		cmocka_unit_test(objects_that_are_gone_do_not_affect_the_outcome),
		cmocka_unit_test(an_update_that_is_resumed_during_the_wait_can_still_succeed),
		cmocka_unit_test(a_change_that_a_later_command_overtakes_has_not_converged),
		cmocka_unit_test(an_earlier_failure_counts_only_in_a_service_that_is_deployed),
		cmocka_unit_test(a_change_of_data_answers_only_for_later_failures),
		cmocka_unit_test(a_wait_for_lost_data_ends_with_the_ways_on),
		cmocka_unit_test(a_failed_wait_shows_the_output_of_a_program_that_exited),
		cmocka_unit_test(a_progress_line_is_printed_only_when_it_changes),
		cmocka_unit_test(a_terminal_shows_one_table_that_fits_its_window),
		cmocka_unit_test(the_wait_for_a_removal_ends_when_the_object_is_gone),
		cmocka_unit_test(a_service_converges_once_its_task_has_run_for_the_monitor_period),
		cmocka_unit_test(
			the_progress_display_ignores_partial_snapshots_and_shows_a_failure_once),
	};

	setenv("NO_COLOR", "1",
	       1); /* or the output would depend on the terminal of whoever runs this */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
