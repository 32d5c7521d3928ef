// links: cli
/*
 * Tests how the CLI waits until a draining node has no running tasks. The CLI follows the tasks
 * through a watch stream, which starts with a snapshot of the existing tasks. The RPC client is
 * simulated.
 */
#include "base/backoff.h"
#include "cli/client/client.h"
#include "cli/deploy/wait.h"
#include "cli/deploy/wait_affected.h"
#include "cli/deploy/wait_departures.h"
#include "cli/deploy/wait_http.h"
#include "cli/deploy/wait_kills.h"
#include "cli/deploy/wait_owners.h"
#include "cli/deploy/wait_routes.h"
#include "cli/output/aftermath.h"
#include "cli/output/way_back.h"
#include "proto/msg.h"
#include "tests/unit/frozen_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static struct {
	unsigned n_streams;
	bool stream_canceled;
	bool task_remains;        /* task 2 never exits */
	bool every_stream_breaks; /* if false, only the first stream breaks */
	unsigned n_ticks;
} fake;

static int exit_status;

/* Stands in for a command's options --timeout and --quiet. */
static struct waiting *new_command(void)
{
	static struct reporter out;
	static struct waiting waiting;

	exit_status = 0;
	out = (struct reporter){stdout, 1, stderr, "wait", &exit_status, .is_quiet = true};
	waiting = (struct waiting){.out = &out};
	waiting.timeout_ms = 10000;
	return &waiting;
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
	fake.stream_canceled = true;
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
	(void)b;
	fake_now_ms += 200;
}

/* The tasks that take the place of the drained ones are tested in data/commands/wait_options.txt. */
int client_list_all(struct client *c, Pb__Kind kind, struct object_list *ret, struct sw_error *err)
{
	(void)c, (void)kind, (void)err;
	*ret = (struct object_list){0};
	return 0;
}

void object_list_fini(struct object_list *list)
{
	assert_int_equal(list->n_items, 0);
}

int wait_for_listed(struct waiting *waiting, const struct ordered_map *ids, struct sw_error *err)
{
	(void)waiting, (void)err;
	assert_int_equal(ordered_map_count(ids), 0);
	return 0;
}

int client_get(struct client *c, Pb__Kind kind, const char *ref, void *ret, struct sw_error *err)
{
	Pb__Node *n = sw_new(Pb__Node);

	(void)c, (void)ref, (void)err;
	assert_int_equal(kind, PB__KIND__KIND_NODE);
	pb__node__init(n);
	n->id = 7;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	n->spec->availability = PB__AVAILABILITY__DRAIN;
	*(Pb__Node **)ret = n;
	return 0;
}

static void send_end_of_snapshot(const struct client_stream_ops *ops, void *arg)
{
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;

	event.action = PB__WATCH_EVENT__ACTION__SYNC;
	ops->on_message(&event.base, arg);
}

static void send_running_task(const struct client_stream_ops *ops, void *arg, uint64_t task_id)
{
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;
	Pb__Task t = PB__TASK__INIT;

	event.action = PB__WATCH_EVENT__ACTION__PUT;
	event.kind = PB__KIND__KIND_TASK;
	event.id = t.id = task_id;
	t.state = PB__TASK_STATE__TASK_RUNNING;
	event.object.len = msg_pack(&t.base, &event.object.data);
	ops->on_message(&event.base, arg);
	free(event.object.data);
}

/* Reports that task 1 has stopped or been removed. */
static void send_ended_task(const struct client_stream_ops *ops, void *arg,
			    Pb__WatchEvent__Action action, Pb__TaskState state)
{
	Pb__WatchEvent event = PB__WATCH_EVENT__INIT;
	Pb__Task t = PB__TASK__INIT;

	event.action = action;
	event.kind = PB__KIND__KIND_TASK;
	event.id = t.id = 1;
	t.state = state;
	event.object.len = msg_pack(&t.base, &event.object.data);
	ops->on_message(&event.base, arg);
	free(event.object.data);
}

/*
 * The first stream reports two tasks and then breaks. Before the second stream opens, task 1 exits,
 * and so does task 2 unless fake.task_remains is set.
 */
int client_call_streaming(struct client *c, enum cli_method m, const ProtobufCMessage *request,
			  const struct client_stream_ops *ops, void *arg, struct sw_error *err)
{
	(void)c;
	assert_int_equal(m, METHOD_Watch);
	assert_int_equal(((const Pb__WatchRequest *)request)->node_id, 7);
	if (fake.n_streams++ == 0 || fake.every_stream_breaks) {
		send_running_task(ops, arg, 1);
		send_running_task(ops, arg, 2);
		send_end_of_snapshot(ops, arg);
		return sw_fail(err, SW_EUNAVAIL, "the leader has changed");
	}
	fake.stream_canceled = false;
	send_ended_task(ops, arg, PB__WATCH_EVENT__ACTION__PUT, PB__TASK_STATE__TASK_SHUTDOWN);
	assert_false(fake.stream_canceled); /* the CLI must wait for the whole snapshot */
	if (fake.task_remains)
		send_running_task(ops, arg, 2);
	send_ended_task(ops, arg, PB__WATCH_EVENT__ACTION__REMOVE, PB__TASK_STATE__TASK_RUNNING);
	send_end_of_snapshot(ops, arg);
	for (; !fake.stream_canceled; fake_now_ms += ops->tick_ms, fake.n_ticks++)
		ops->on_tick(arg);
	return 0;
}

static void tasks_that_ended_during_a_reconnect_do_not_prolong_the_wait(void **state)
{
	struct sw_error err;

	(void)state;
	fake.n_streams = 0;
	fake.task_remains = false;
	assert_int_equal(wait_until_drained(new_command(), "n1", &err), 0);
	assert_int_equal(fake.n_streams, 2);
}

static void the_wait_times_out_if_the_stream_keeps_breaking(void **state)
{
	struct sw_error err;

	(void)state;
	fake.n_streams = 0;
	fake.every_stream_breaks = true;
	assert_int_equal(wait_until_drained(new_command(), "n1", &err), SW_ETIMEOUT);
	fake.every_stream_breaks = false;
	assert_non_null(strstr(err.msg, "node n1 is still running 2 tasks; "));
	assert_int_equal(fake.n_streams, 50); /* one every 200 ms */
}

static void the_wait_continues_while_tasks_remain(void **state)
{
	struct sw_error err;

	(void)state;
	fake.n_streams = 0;
	fake.task_remains = true;
	fake.n_ticks = 0;
	assert_int_equal(wait_until_drained(new_command(), "n1", &err), SW_ETIMEOUT);
	assert_non_null(strstr(err.msg, "node n1 is still running 1 task; "));
	assert_int_equal(fake.n_streams, 2);
	assert_int_equal(fake.n_ticks,
			 99); /* 10 seconds, less the reconnection, in ticks of 100 ms */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tasks_that_ended_during_a_reconnect_do_not_prolong_the_wait),
		cmocka_unit_test(the_wait_times_out_if_the_stream_keeps_breaking),
		cmocka_unit_test(the_wait_continues_while_tasks_remain),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
