/*
 * Implements the Peer.Usage RPC, which reports the resource usage of this host or of its tasks. The
 * kernel's counters are read on a worker thread.
 */
#include "agent/call/call.h"

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/processes.h"
#include "runtime/container/usage.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/sysinfo.h>

struct usage_call {
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	struct sw_job job;
	/*
	 * A directory on the disk to measure. It is NULL if the host is not to be measured.
	 */
	const char *state_dir;
	const char *interface_prefix; /* set if the host's traffic is to be measured too */
	Pb__NodeUsage *reply;
	pid_t *pids; /* the pid of each task in reply->tasks */
	size_t pids_capacity;
	char **container_ids; /* likewise */
	uint64_t task_filter; /* the task to measure, or 0 for all tasks */
	bool list_processes;
	void (*cb)(const Pb__NodeUsage *usage, void *arg); /* set if there is no caller */
	void *cb_arg;
};

static void add_task_to_reply(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct usage_call *u = arg;
	Pb__TaskUsage *t;

	if (rt_state_of(c) != RT_RUNNING || rt_container_pid(c) == 0 ||
	    (u->task_filter != 0 && u->task_filter != a->task->id))
		return;
	t = sw_new(Pb__TaskUsage);
	pb__task_usage__init(t);
	t->task_id = a->task->id;
	t->service_id = a->task->service_id;
	t->name = task_display_name(a);
	sw_grow(u->pids, u->pids_capacity, u->reply->n_tasks + 1);
	u->pids[u->reply->n_tasks] = rt_container_pid(c);
	u->container_ids = sw_strv_add(u->container_ids, rt_container_id(c));
	msg_add(&u->reply->tasks, &u->reply->n_tasks, t);
}

static void read_host_cpu(Pb__HostUsage *h)
{
	/*
	 * Columns of /proc/stat. Only the first eight are summed: the rest hold guest time, which
	 * is already counted in those eight.
	 */
	enum { IDLE = 3, IOWAIT, N_COLUMNS = 8 };
	FILE *f = fopen("/proc/stat", "re");
	uint64_t ticks;

	if (f == NULL)
		return;
	for (int i = 0;
	     i < N_COLUMNS && fscanf(f, i == 0 ? "cpu %" SCNu64 : "%" SCNu64, &ticks) == 1; i++) {
		h->cpu_total += ticks;
		h->cpu_busy += i == IDLE || i == IOWAIT ? 0 : ticks;
	}
	fclose(f);
}

static void read_host_memory(Pb__HostUsage *h)
{
	FILE *f = fopen("/proc/meminfo", "re");
	uint64_t total_kb, available_kb;

	if (f == NULL)
		return;
	if (fscanf(f, "MemTotal: %" SCNu64 " kB MemFree: %*s kB MemAvailable: %" SCNu64, &total_kb,
		   &available_kb) == 2)
		h->memory_used = (total_kb - available_kb) << 10;
	fclose(f);
}

static Pb__HostUsage *read_host_usage(const char *state_dir)
{
	Pb__HostUsage *h = msg_new(&pb__host_usage__descriptor);
	struct sw_disk_space fs;

	read_host_cpu(h);
	read_host_memory(h);
	if (sw_disk_space_in(state_dir, &fs)) {
		h->disk_used = fs.used_bytes;
		h->disk_total = h->disk_used + fs.free_bytes;
	}
	return h;
}

static void add_details(const char *id, pid_t pid, Pb__TaskUsage *t)
{
	struct rt_usage_details details;

	rt_read_usage_details(id, pid, &details);
	t->cpu_user_ns = details.cpu_user_ns;
	t->cpu_system_ns = details.cpu_system_ns;
	t->cpu_periods = details.cpu_periods;
	t->cpu_throttled_periods = details.cpu_throttled_periods;
	t->cpu_throttled_ns = details.cpu_throttled_ns;
	t->bytes_read = details.read_bytes;
	t->bytes_written = details.written_bytes;
	t->reads = details.n_reads;
	t->writes = details.n_writes;
	t->memory_with_cache = details.memory_with_cache_bytes;
	t->oom_kills = details.n_oom_kills;
	t->memory_stat = details.memory_stat;
	t->kernel_cache = details.kernel_cache_bytes;
}

/* The kernel counts zombies among a task's processes, which spares most nodes the search. */
static bool may_have_many_zombies(const Pb__NodeUsage *usage)
{
	for (size_t i = 0; i < usage->n_tasks; i++) {
		uint32_t n = usage->tasks[i]->processes;

		if (n == 0 /* it does not count */ || n >= USAGE_MANY_ZOMBIES)
			return true;
	}
	return false;
}

static void measure_in_thread(struct sw_job *job)
{
	struct usage_call *u = container_of(job, struct usage_call, job);
	struct sysinfo si;

	if (sysinfo(&si) == 0)
		u->reply->memory = (uint64_t)si.totalram * si.mem_unit;
	if (u->state_dir != NULL)
		u->reply->host = read_host_usage(u->state_dir);
	if (u->interface_prefix != NULL)
		rt_read_host_traffic(u->interface_prefix, &u->reply->host->bytes_received,
				     &u->reply->host->bytes_sent);
	u->reply->time_ns = sw_mono_ms() * 1000000;
	for (size_t i = 0; i < u->reply->n_tasks; i++) {
		Pb__TaskUsage *t = u->reply->tasks[i];
		struct rt_usage counters;

		rt_read_usage(u->container_ids[i], u->pids[i], &counters);
		t->cpu_ns = counters.cpu_ns;
		t->memory = counters.memory_bytes;
		t->memory_limit = counters.memory_limit_bytes;
		t->bytes_received = counters.received_bytes;
		t->bytes_sent = counters.sent_bytes;
		t->processes = counters.n_processes;
		t->has_own_network = counters.has_own_netns;
		if (u->task_filter != 0 || u->cb != NULL)
			add_details(u->container_ids[i], u->pids[i], t);
		if (u->list_processes)
			rt_list_processes(u->pids[i], t);
	}
	if (u->cb != NULL && may_have_many_zombies(u->reply))
		rt_count_zombies(u->pids, u->reply->tasks, u->reply->n_tasks);
}

static void usage_on_measured(struct sw_job *job)
{
	struct usage_call *u = container_of(job, struct usage_call, job);

	if (u->cb != NULL)
		u->cb(u->reply, u->cb_arg);
	if (u->stream != NULL) {
		rpc_stream_set_ops(u->stream, NULL, NULL);
		rpc_stream_reply(u->stream, &u->reply->base);
	}
	msg_free(&u->reply->base);
	free(u->pids);
	sw_strv_free(u->container_ids);
	free(u);
}

static void usage_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct usage_call *)arg)->stream = NULL;
}

void usage_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = usage_on_stream_end};
	const struct call_env *env = arg;

	if (((const Pb__UsageRequest *)m)->n_departing_service_ids > 0) {
		departures_await(env, s, (const Pb__UsageRequest *)m);
		return;
	}
	struct usage_call *u = sw_new(struct usage_call);

	u->task_filter = ((const Pb__UsageRequest *)m)->task_id;
	u->list_processes = u->task_filter != 0 && ((const Pb__UsageRequest *)m)->list_processes;
	u->stream = s;
	u->reply = sw_new(Pb__NodeUsage);
	pb__node_usage__init(u->reply);
	u->reply->node_id = *env->node_id;
	u->reply->node = sw_strdup(env->hostname);
	if (((const Pb__UsageRequest *)m)->host_only)
		u->state_dir = env->state_dir;
	else
		tasks_for_each_container(env->tasks, add_task_to_reply, u);
	rpc_stream_set_ops(s, &ops, u);
	sw_job_start(&u->job, env->loop, NULL, measure_in_thread, usage_on_measured);
}

void usage_measure_everything(const struct call_env *env,
			      void (*cb)(const Pb__NodeUsage *usage, void *arg), void *arg)
{
	struct usage_call *u = sw_new(struct usage_call);

	*u = (struct usage_call){.state_dir = env->state_dir,
				 .interface_prefix = env->interface_prefix,
				 .cb = cb,
				 .cb_arg = arg};
	u->reply = msg_new(&pb__node_usage__descriptor);
	tasks_for_each_container(env->tasks, add_task_to_reply, u);
	sw_job_start(&u->job, env->loop, NULL, measure_in_thread, usage_on_measured);
}
