// links: agent_call
// with: lib/msg_text.c
/*
 * Tests what a node reports to the managers about its resource usage and its volumes. The node's
 * containers are simulated.
 */
#include "agent/call/call.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/files.h"
#include "runtime/container/usage.h"
#include "tests/lib/msg_text.h"

#include <dlfcn.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/statvfs.h>

#include <cmocka.h>

enum { NODE_ID = 7, REPLY_BYTES_MAX = 1 << 16 };

struct rt_container {
	const char *id;
	enum rt_state state;
	pid_t pid;
};

static const struct rt_container containers[] = {{"c1", RT_RUNNING, 100},
						 {"c2", RT_EXITED, 200},
						 {"c3", RT_RUNNING, 300},
						 {"c4", RT_RUNNING, 0}};

static struct sw_buf reply_text;    /* the last reply */
static Pb__TaskState desired_state; /* applies to every task */
static bool caller_disconnects, vol_list_fails;
static const struct rpc_stream_ops *stream_ops;
static void *stream_arg;

/* ---- the host ---- */

/* The contents of /proc/stat and /proc/meminfo, or NULL if the file is missing. */
static const char *proc_stat, *proc_meminfo;

FILE *fopen(const char *path, const char *mode)
{
	const char *text = sw_streq(path, "/proc/stat") ? proc_stat : proc_meminfo;
	FILE *(*real_fopen)(const char *, const char *);

	*(void **)&real_fopen = dlsym(RTLD_NEXT, "fopen");
	if (!sw_streq(path, "/proc/stat") && !sw_streq(path, "/proc/meminfo"))
		return real_fopen(path, mode);
	errno = ENOENT;
	return text != NULL ? fmemopen((char *)text, strlen(text), "r") : NULL;
}

/* Overrides libc's statvfs. For simplicity, it also fails when the fake /proc/stat is missing. */
int statvfs(const char *path, struct statvfs *ret)
{
	*ret = (struct statvfs){
		.f_bsize = 7, .f_frsize = 10, .f_blocks = 100, .f_bfree = 30, .f_bavail = 25};
	return proc_stat != NULL && sw_streq(path, "/tmp") ? 0 : -1;
}

/* ---- the node ---- */

struct rt_container *tasks_get_container_with_files(const struct tasks *tasks, uint64_t task_id,
						    struct sw_error *err)
{
	(void)tasks;
	(void)task_id;
	sw_fail(err, SW_ENOTFOUND, "no such container");
	return NULL;
}

struct rt_files *rt_files_new(const struct rt_container *c, const Pb__TaskSpec *spec)
{
	(void)c;
	(void)spec;
	fail();
	return NULL;
}

void rt_files_free(struct rt_files *f)
{
	(void)f;
	fail();
}

void tasks_for_each_container(const struct tasks *tasks,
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
		t.desired = desired_state;
		t.slot = (uint32_t)i + 1;
		a.task = &t;
		cb(&a, &containers[i], arg);
	}
}

bool tasks_describe_next(const struct tasks *tasks, uint64_t after_id, Pb__Container *ret)
{
	(void)tasks, (void)after_id, (void)ret;
	return false;
}

/* tests/integration/deploy/removal.sh covers this part of the call. */
void departures_await(const struct call_env *env, struct rpc_stream *s,
		      const Pb__UsageRequest *request)
{
	(void)env, (void)s, (void)request;
	fail();
}

void vol_mark_unused(struct vol_store *s, const char *name, const char *container_id)
{
	(void)s;
	fail_msg("%s was taken from %s, whose task has not ended", name, container_id);
}

char *task_display_name(const Pb__TaskAssignment *a)
{
	return sw_asprintf("web.%u", a->task->slot);
}

enum rt_state rt_state_of(const struct rt_container *c)
{
	return c->state;
}

pid_t rt_container_pid(const struct rt_container *c)
{
	return c->pid;
}

const char *rt_log_path(const struct rt_container *c)
{
	(void)c;
	return "log";
}

const char *rt_container_id(const struct rt_container *c)
{
	return c->id;
}

void rt_read_usage(const char *id, pid_t pid, struct rt_usage *ret)
{
	uint64_t base = (uint64_t)pid;

	(void)id;
	*ret = (struct rt_usage){.cpu_ns = base + 1,
				 .memory_bytes = base + 2,
				 .memory_limit_bytes = base + 3,
				 .received_bytes = base + 4,
				 .sent_bytes = base + 5,
				 .n_processes = (uint32_t)base + 6,
				 .has_own_netns = true};
}

void rt_read_usage_details(const char *id, pid_t pid, struct rt_usage_details *ret)
{
	(void)id, (void)pid;
	*ret = (struct rt_usage_details){0, 0, 1, 2, 3, 4, 5, 6, sw_strdup("anon 7")};
}

void rt_read_host_traffic(const char *own_prefix, uint64_t *ret_received_bytes,
			  uint64_t *ret_sent_bytes)
{
	(void)own_prefix;
	*ret_received_bytes = *ret_sent_bytes = 0;
}

/*
 * The fake volume store lists one volume, "data", which is used by the first container and by a
 * container that belongs to no task. An unused volume, "old", is not listed but can be removed.
 */
const char *vol_store_dir(const struct vol_store *s)
{
	(void)s;
	return "/volumes";
}

int vol_list(struct vol_store *s, char ***ret, struct sw_error *err)
{
	(void)s;
	if (vol_list_fails)
		return sw_fail(err, SW_EIO, "the disk has failed");
	*ret = sw_strv_add(NULL, "data");
	return 0;
}

char **vol_list_containers(struct vol_store *s, const char *name)
{
	(void)s;
	return sw_streq(name, "data") ? sw_strv_add(sw_strv_add(NULL, "c1"), "build") : NULL;
}

int vol_create(struct vol_store *s, const char *name, struct sw_error *err)
{
	(void)s;
	return sw_fail(err, SW_EFULL, "no room for %s", name);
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
	(void)s;
	stream_ops = ops;
	stream_arg = arg;
}

void rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *m)
{
	(void)s;
	assert_null(stream_ops); /* otherwise on_end would run after the call has been freed */
	msg_text_append(m, &reply_text);
}

/* ---- the tests ---- */

/* Runs the handler to completion, and returns its reply as text. */
static const char *call_handler(void (*handler)(struct rpc_stream *, const ProtobufCMessage *,
						void *),
				const ProtobufCMessage *request)
{
	const uint64_t node_id = NODE_ID;
	uv_loop_t loop;
	const struct call_env env = {
		.loop = &loop, .state_dir = "/tmp", .hostname = "host1", .node_id = &node_id};
	struct rpc_stream *dummy_stream = (struct rpc_stream *)&loop;

	sw_buf_reset(&reply_text);
	uv_loop_init(&loop);
	handler(dummy_stream, request, (void *)&env);
	if (caller_disconnects)
		take_ptr(&stream_ops)
			->on_end(dummy_stream, &(struct sw_error){.code = SW_ECANCELED},
				 stream_arg);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return sw_buf_str(&reply_text);
}

static void the_usage_report_includes_each_running_task(void **state)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;
	const char *text = call_handler(usage_on_call, &request.base);

	(void)state;
	assert_non_null(strstr(text, "node_id: 0000000000007 node: \"host1\" time_ns: "));
	assert_non_null(strstr(
		text, " tasks { task_id: 0000000000001 service_id: 0000000000009 "
		      "name: \"web.1\" cpu_ns: 101 memory: 102 memory_limit: 103 "
		      "bytes_received: 104 bytes_sent: 105 processes: 106 has_own_network: true } "
		      "tasks { task_id: 0000000000003"));
	assert_non_null(strstr(text, "cpu_ns: 301"));
	/* web.2 has exited, and web.4 has no process. */
	assert_null(strstr(text, "web.2"));
	assert_null(strstr(text, "web.4"));
	assert_null(strstr(text, "host {"));
	assert_non_null(strstr(text, "} memory: "));
}

static void tasks_are_omitted_if_host_only_is_set(void **state)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;
	sw_automsg Pb__NodeUsage *u = NULL;

	(void)state;
	request.host_only = true;
	proc_stat = "cpu  1 2 4 8 16 32 64 128 256 512\n";
	proc_meminfo = "MemTotal:  900 kB\nMemFree:  100 kB\nMemAvailable:  600 kB\n";
	u = msg_text_read(&pb__node_usage__descriptor, call_handler(usage_on_call, &request.base));
	assert_int_equal(u->n_tasks, 0);
	assert_int_equal(u->host->cpu_total, 255);         /* without the two guest counters */
	assert_int_equal(u->host->cpu_busy, 255 - 8 - 16); /* without idle and iowait */
	assert_int_equal(u->host->memory_used, 300 << 10);
	assert_int_equal(u->host->disk_used, 700);
	assert_int_equal(u->host->disk_total, 950); /* as in df, without the reserved blocks */
}

static void counters_that_cannot_be_read_are_left_out(void **state)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;

	(void)state;
	request.host_only = true;
	proc_stat = proc_meminfo = NULL;
	assert_non_null(strstr(call_handler(usage_on_call, &request.base), "host { }"));
	proc_stat = "cpu  1 2 4 8\nintr 16\n";
	proc_meminfo = "MemTotal:  900 kB\nMemFree:  100 kB\nBuffers:  600 kB\n";
	assert_non_null(strstr(call_handler(usage_on_call, &request.base), "cpu_total: 15 "));
	assert_null(strstr(sw_buf_str(&reply_text), "memory_used"));
}

static void usage_can_be_limited_to_one_task(void **state)
{
	Pb__UsageRequest request = PB__USAGE_REQUEST__INIT;

	(void)state;
	request.task_id = 3;
	assert_non_null(strstr(call_handler(usage_on_call, &request.base), "web.3"));
	assert_null(strstr(sw_buf_str(&reply_text), "web.1"));
}

static void a_caller_that_has_disconnected_gets_no_reply(void **state)
{
	Pb__UsageRequest usage = PB__USAGE_REQUEST__INIT;
	Pb__VolumesRequest volumes = PB__VOLUMES_REQUEST__INIT;

	(void)state;
	caller_disconnects = true;
	assert_string_equal(call_handler(usage_on_call, &usage.base), "");
	assert_string_equal(call_handler(volumes_on_call, &volumes.base), "");
	caller_disconnects = false;
}

/* A volume that is "being released" is still in use, but will soon be free. */
static void a_volume_whose_tasks_are_stopping_is_marked_as_being_released(void **state)
{
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;

	(void)state;
	desired_state = PB__TASK_STATE__TASK_SHUTDOWN;
	assert_non_null(
		strstr(call_handler(volumes_on_call, &request.base), "being_released: true"));
	desired_state = PB__TASK_STATE__TASK_RUNNING;
	assert_null(strstr(call_handler(volumes_on_call, &request.base), "being_released"));
}

static void a_failure_to_list_the_volumes_is_reported(void **state)
{
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;

	(void)state;
	vol_list_fails = true;
	assert_non_null(strstr(call_handler(volumes_on_call, &request.base),
			       "error: \"the disk has failed\""));
	vol_list_fails = false;
}

static void only_unused_volumes_can_be_removed(void **state)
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
			    "mountpoint: \"/tmp/volumes/data/_data\" } volumes_dir: \"/volumes\"");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_usage_report_includes_each_running_task),
		cmocka_unit_test(tasks_are_omitted_if_host_only_is_set),
		cmocka_unit_test(counters_that_cannot_be_read_are_left_out),
		cmocka_unit_test(usage_can_be_limited_to_one_task),
		cmocka_unit_test(a_caller_that_has_disconnected_gets_no_reply),
		cmocka_unit_test(a_volume_whose_tasks_are_stopping_is_marked_as_being_released),
		cmocka_unit_test(a_failure_to_list_the_volumes_is_reported),
		cmocka_unit_test(only_unused_volumes_can_be_removed),
	};

	reply_text.max = REPLY_BYTES_MAX;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
