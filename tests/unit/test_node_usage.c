// links: agent_call
// with: lib/msg_text.c
/* The resource and volume usage that a node reports to managers. Its containers are simulated. */
#include "agent/call/call.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/look.pb-c.h"
#include "proto/msg.h"
#include "runtime/container/usage.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

enum { NODE = 7, MAX_TEXT = 1 << 16 };

struct rt_container {
	const char *id;
	enum rt_state state;
	pid_t pid;
};

static const struct rt_container containers[] = {
	{"c1", RT_RUNNING, 100}, {"c2", RT_EXITED, 0}, {"c3", RT_RUNNING, 300}};

static struct sw_buf output;

/* ---- the node ---- */

void tasks_each_container(const struct tasks *tasks,
			  void (*cb)(const Pb__TaskAssignment *a, const struct rt_container *c,
				     void *arg),
			  void *arg)
{
	(void)tasks;
	for (size_t i = 0; i < SW_COUNT(containers); i++) {
		Pb__TaskAssignment a = PB__TASK_ASSIGNMENT__INIT;
		Pb__Task t = PB__TASK__INIT;

		t.id = i + 1;
		t.service_id = 9;
		t.slot = (uint32_t)i + 1;
		a.task = &t;
		cb(&a, &containers[i], arg);
	}
}

char *tasks_name(const Pb__TaskAssignment *a)
{
	return sw_asprintf("web.%u", a->task->slot);
}

enum rt_state rt_state_of(const struct rt_container *c)
{
	return c->state;
}

pid_t rt_pid(const struct rt_container *c)
{
	return c->pid;
}

const char *rt_id(const struct rt_container *c)
{
	return c->id;
}

void rt_usage(pid_t pid, struct rt_usage *ret)
{
	uint64_t n = (uint64_t)pid;

	*ret = (struct rt_usage){.cpu_ns = n + 1,
				 .memory = n + 2,
				 .memory_limit = n + 3,
				 .received = n + 4,
				 .sent = n + 5,
				 .processes = (uint32_t)n + 6,
				 .own_network = true};
}

/*
 * The volume "data" is used by the first container and by a container that belongs to no task. The
 * volume "old" is unused.
 */
int vol_list(struct vol_store *s, char ***ret, struct sw_error *err)
{
	(void)s, (void)err;
	*ret = sw_strv_add(NULL, "data");
	return 0;
}

char **vol_users(struct vol_store *s, const char *name)
{
	(void)s;
	return sw_streq(name, "data") ? sw_strv_add(sw_strv_add(NULL, "c1"), "build") : NULL;
}

int vol_remove(struct vol_store *s, const char *name, struct sw_error *err)
{
	(void)s;
	if (sw_streq(name, "data"))
		return sw_fail(err, SW_EPRECOND, "volume data is in use");
	return sw_streq(name, "old") ? 0 : sw_fail(err, SW_ENOTFOUND, "no volume %s", name);
}

/* ---- the stream ---- */

void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	(void)s, (void)ops, (void)arg;
}

void rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *m)
{
	(void)s;
	msg_text_put(m, &output);
}

/* ---- the tests ---- */

static const char *call_handler(void (*handler)(struct rpc_stream *, const ProtobufCMessage *,
						void *),
				const ProtobufCMessage *request)
{
	const uint64_t node = NODE;
	uv_loop_t loop;
	const struct call_env env = {
		.loop = &loop, .state_dir = "/tmp", .hostname = "host1", .node_id = &node};
	struct rpc_stream *dummy_stream = (struct rpc_stream *)&loop;

	sw_buf_reset(&output);
	uv_loop_init(&loop);
	handler(dummy_stream, request, (void *)&env);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return sw_buf_str(&output);
}

static void usage_lists_each_running_task(void **state)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;
	const char *text = call_handler(usage_on_call, &request.base);

	(void)state;
	assert_non_null(strstr(text, "node_id: 0000000000007 node: \"host1\" time_ns: "));
	assert_non_null(strstr(text, " tasks { task_id: 0000000000001 service_id: 0000000000009 "
				     "name: \"web.1\" cpu_ns: 101 memory: 102 memory_limit: 103 "
				     "received: 104 sent: 105 processes: 106 own_network: true } "
				     "tasks { task_id: 0000000000003"));
	assert_non_null(strstr(text, "cpu_ns: 301"));
	assert_null(strstr(text, "web.2"));
	assert_non_null(strstr(text, "} memory: "));
}

static void host_only_usage_omits_the_tasks(void **state)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;
	sw_automsg Pb__NodeUsage *u = NULL;

	(void)state;
	request.host_only = true;
	u = msg_text_read(&pb__node_usage__descriptor, call_handler(usage_on_call, &request.base));
	assert_int_equal(u->n_tasks, 0);
	assert_in_range(u->host->cpu_busy, 1, u->host->cpu_total);
	assert_in_range(u->host->memory_used, 1, u->memory);
	assert_in_range(u->host->disk_used, 1, u->host->disk_total);
}

static void volumes_are_listed_with_their_users_after_a_prune(void **state)
{
	char *names[] = {(char *)"old", (char *)"data", (char *)"none"};
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;

	(void)state;
	request.remove = names;
	request.n_remove = SW_COUNT(names);
	assert_string_equal(call_handler(volumes_on_call, &request.base),
			    "node_id: 0000000000007 node: \"host1\" "
			    "volumes { name: \"old\" removed: true "
			    "mountpoint: \"/tmp/volumes/old/_data\" } "
			    "volumes { name: \"data\" users: \"web.1\" users: \"build\" "
			    "error: \"volume data is in use\" "
			    "mountpoint: \"/tmp/volumes/data/_data\" }");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(usage_lists_each_running_task),
		cmocka_unit_test(host_only_usage_omits_the_tasks),
		cmocka_unit_test(volumes_are_listed_with_their_users_after_a_prune),
	};

	output.max = MAX_TEXT;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
