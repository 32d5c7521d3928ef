#include "agent/history/recorder.h"

#include "agent/history/alarms.h"
#include "agent/history/container_metrics.h"
#include "agent/history/keeper.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "runtime/container/usage.h"

#include <sys/sysinfo.h>

enum {
	EXIT_FOLD_MS =
		10 * 60 * 1000, /* a service's exits for one cause in this time are one mark */
	READING_PAUSE_MS = 250, /* scrapes cause no more than one reading in this time */
	MARKS_TIMEOUT_MS = 10000,
};

static const struct rpc_method marks_method = {RPC_Dispatch_Marks};

struct recorder {
	struct recorder_env env;
	uv_loop_t *loop;
	struct keeper *keeper;
	struct ledger ledger;
	struct alarms alarms;
	struct survey survey;
	struct sw_timer timer;

	Pb__NodeUsage *last_reading; /* NULL before the first */
	bool is_reading;
	void (*on_read)(void *arg); /* set while scrapes wait for the reading */
	void *on_read_arg;
	uint64_t read_at_ms; /* monotonic: when the last reading began */
	int64_t due_slot_ms; /* the start of the interval that awaits its sample, or 0 */
	bool is_sampling;    /* the current reading began after that interval had ended */

	/* As of the last sample or the baseline. */
	uint64_t sampled_at_ms; /* monotonic; 0 if there is no baseline */
	uint64_t host_cpu_ticks;
	int64_t baseline_ms; /* wall clock */

	struct rpc_channel *manager; /* while this node's manager is being asked for marks */
	int64_t marks_since_ms;
};

static bool is_recording(const struct recorder *r)
{
	return identity_in_cluster(r->env.identity) && !r->env.identity->node_stopped;
}

/* ---- samples ---- */

static Pb__HistoryRow *host_row(const struct recorder *r, const Pb__NodeUsage *u,
				uint64_t elapsed_ms)
{
	Pb__HistoryRow *row = history_row_new(PB__HISTORY_KIND__HISTORY_NODE, "");
	uint64_t ticks =
		u->host->cpu_busy > r->host_cpu_ticks ? u->host->cpu_busy - r->host_cpu_ticks : 0;
	struct sysinfo si = {0};

	(void)sysinfo(&si);
	row->values[HOST_CPU] = ticks * 1000000 / (uint64_t)sysconf(_SC_CLK_TCK) / elapsed_ms;
	row->values[HOST_LOAD] = (uint64_t)si.loads[0] * 1000 >> SI_LOAD_SHIFT;
	row->values[HOST_MEMORY] = u->host->memory_used;
	row->values[HOST_MEMORY_LIMIT] = u->memory;
	row->values[HOST_DISK_FREE] = u->host->disk_total - u->host->disk_used;
	return row;
}

/* The baseline's sample is thrown away, since it covers an unknown time. */
static void take_sample(struct recorder *r, const Pb__NodeUsage *reading)
{
	sw_automsg Pb__HistorySample *sample = msg_new(&pb__history_sample__descriptor);
	uint64_t now_ms = sw_mono_ms(), elapsed_ms = now_ms - r->sampled_at_ms ?: 1;
	struct sw_disk_space space;

	access_log_take_sample(r->env.access_log, sample);
	if (r->sampled_at_ms != 0) {
		ledger_take_sample(&r->ledger, elapsed_ms, sample);
		msg_add(&sample->rows, &sample->n_rows, host_row(r, reading, elapsed_ms));
		alarms_update(&r->alarms, sample, &r->ledger);
		if (sw_disk_space_in(r->env.state_dir, &space))
			alarms_update_inodes(&r->alarms, &space);
		keeper_add_sample(r->keeper, r->due_slot_ms, take_ptr(&sample));
	}
	r->sampled_at_ms = now_ms;
	r->host_cpu_ticks = reading->host->cpu_busy;
	r->due_slot_ms = 0;
}

/* The kernel often kills one of a server's workers, which leaves no exit to tell of it. */
static void tell_of_survived_kills(struct recorder *r, uint64_t task_id, uint64_t n_kills,
				   uint64_t limit_bytes)
{
	bool is_baseline = r->sampled_at_ms == 0; /* an earlier agent has told of those */
	int64_t now_ms = sw_wall_ms();
	Pb__Container task;

	if (!ledger_count_kills(&r->ledger, task_id, n_kills, is_baseline ? 0 : limit_bytes) ||
	    is_baseline || tasks_describe(r->env.calls->tasks, task_id, &task, NULL) != 0)
		return;
	sw_autofree char *name = task_display_name(task.assignment);
	sw_autofree char *text = sw_asprintf("a process in %s was killed: out of memory", name);

	keeper_add_mark(r->keeper,
			history_mark_new(PB__HISTORY_KIND__HISTORY_SERVICE,
					 task.assignment->service_name, "exit",
					 (uint64_t)(now_ms / EXIT_FOLD_MS), now_ms, text));
	tasks_note_memory_kill(r->env.calls->tasks, task_id, now_ms);
}

static void start_reading(struct recorder *r);

static void recorder_on_reading(const Pb__NodeUsage *reading, void *arg)
{
	struct recorder *r = arg;

	r->is_reading = false;
	if (!is_recording(r))
		return;
	msg_cleanup(&r->last_reading);
	r->last_reading = msg_clone(&reading->base);
	ledger_add_reading(&r->ledger, reading, r->sampled_at_ms == 0);
	for (size_t i = 0; i < reading->n_tasks; i++) {
		const Pb__TaskUsage *u = reading->tasks[i];
		uint64_t n_survived = ledger_survived_kills(&r->ledger, u->task_id, u->oom_kills);

		if (u->processes > 0)
			tell_of_survived_kills(r, u->task_id,
					       r->sampled_at_ms == 0 ? u->oom_kills : n_survived,
					       u->memory_limit);
	}
	if (r->is_sampling || r->sampled_at_ms == 0)
		take_sample(r, reading);
	else if (r->due_slot_ms != 0)
		start_reading(r);
	void (*on_read)(void *arg) = r->on_read;

	r->on_read = NULL;
	if (on_read != NULL)
		on_read(r->on_read_arg);
}

static void add_task(struct ledger *l, const Pb__TaskAssignment *a)
{
	ledger_add_task(l, a->task->id, a->service_name,
			msg_kv_get(a->service_labels, a->n_service_labels, STACK_LABEL) ?: "");
}

static void follow_task(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	if (rt_state_of(c) == RT_RUNNING)
		add_task(arg, a);
}

static void start_reading(struct recorder *r)
{
	if (r->is_reading)
		return;
	r->is_reading = true;
	r->is_sampling = r->due_slot_ms != 0;
	r->read_at_ms = sw_mono_ms();
	tasks_for_each_container(r->env.calls->tasks, follow_task, &r->ledger);
	ledger_begin_reading(&r->ledger);
	usage_measure_everything(r->env.calls, recorder_on_reading, r);
}

/* ---- deploys and alerts ---- */

static void recorder_on_marks(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	const Pb__KeptMarks *reply = (const Pb__KeptMarks *)m;
	struct recorder *r = arg;
	bool has_all = status->code == 0 && is_recording(r);

	for (size_t i = 0; has_all && i < reply->n_marks; i++)
		if (reply->marks[i]->mark != NULL)
			has_all = keeper_add_mark(r->keeper, msg_clone(&reply->marks[i]->base));
	if (has_all)
		r->marks_since_ms = reply->newest_ms;
	rpc_channel_close(take_ptr(&r->manager), NULL, NULL);
}

static void fetch_marks(struct recorder *r)
{
	sw_autofree char *address = sw_asprintf("unix:%s/manager.sock", r->env.run_dir);
	const struct rpc_channel_options options = {.address = address, .fail_fast = true};
	Pb__KeptMarksRequest request = PB__KEPT_MARKS_REQUEST__INIT;

	if (r->env.identity->role != PB__NODE_ROLE__MANAGER || r->manager != NULL)
		return;
	request.since_ms = r->marks_since_ms;
	r->manager = rpc_channel_new(r->loop, &options);
	rpc_call_unary(r->manager, &marks_method, &request.base, MARKS_TIMEOUT_MS,
		       recorder_on_marks, r);
}

/* ---- the timer ---- */

/* Samples follow the wall clock, so that those of all nodes cover the same intervals. */
static void recorder_on_timer(struct sw_timer *t)
{
	struct recorder *r = container_of(t, struct recorder, timer);
	int64_t now_ms = sw_wall_ms(), interval_ms = r->env.interval_ms;
	/* The timer may fire a little early. */
	int64_t boundary_ms = (now_ms + interval_ms / 10) / interval_ms * interval_ms;

	if (!is_recording(r))
		return;
	sw_timer_set(t, (uint64_t)(boundary_ms + interval_ms - now_ms));
	if (r->sampled_at_ms == 0)
		r->baseline_ms = now_ms;
	else
		r->due_slot_ms = boundary_ms - interval_ms;
	start_reading(r);
	fetch_marks(r);
}

struct recorder *recorder_new(uv_loop_t *loop, const struct recorder_env *env)
{
	struct recorder *r = sw_new(struct recorder);

	r->env = *env;
	r->env.interval_ms = env->interval_ms ?: HISTORY_INTERVAL_MS;
	r->loop = loop;
	r->keeper = keeper_new(loop, env->state_dir);
	sw_timer_init(&r->timer, loop, NULL, recorder_on_timer);
	return r;
}

void recorder_start(struct recorder *r)
{
	r->sampled_at_ms = 0;
	sw_timer_set(&r->timer, 0);
}

/* ---- news of tasks ---- */

struct exit_search {
	const struct rt_container *container;
	const Pb__TaskAssignment *found;
};

static void match_container(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct exit_search *search = arg;

	if (c == search->container)
		search->found = a;
}

void recorder_on_container_exit(struct recorder *r, const struct rt_container *c,
				const struct rt_exit *e)
{
	struct exit_search search = {c};
	struct rt_usage usage;

	/* Without a baseline, it is unknown how much of the usage an earlier agent has counted. */
	if (r->sampled_at_ms == 0)
		return;
	tasks_for_each_container(r->env.calls->tasks, match_container, &search);
	if (search.found == NULL)
		return;
	rt_read_final_usage(c, e, &usage);
	add_task(&r->ledger, search.found);
	/* A deploy may stop the container before the next reading. A fatal kill is told as an exit. */
	if (!e->oom_killed || search.found->task->desired > PB__TASK_STATE__TASK_RUNNING)
		tell_of_survived_kills(r, search.found->task->id, usage.n_oom_kills,
				       usage.memory_limit_bytes);
	ledger_end_container(&r->ledger, search.found->task->id, usage.cpu_ns, usage.memory_bytes,
			     usage.memory_limit_bytes, usage.n_oom_kills ?: e->oom_killed);
}

/* A new agent hears of each task's last exit again. The file knows whether that is news. */
void recorder_on_task_status(struct recorder *r, const Pb__TaskStatus *status)
{
	sw_autofree char *name = NULL, *text = NULL;
	int64_t exit_ms = status->last_exit_ms;
	Pb__Container task;

	if (exit_ms == 0 || tasks_describe(r->env.calls->tasks, status->task_id, &task, NULL) != 0)
		return;
	add_task(&r->ledger, task.assignment);
	if (!ledger_count_exit(&r->ledger, status->task_id, exit_ms,
			       r->sampled_at_ms != 0 && exit_ms >= r->baseline_ms))
		return;
	name = task_display_name(task.assignment);
	text = sw_asprintf("%s exited: %s", name, status->last_exit);
	keeper_add_mark(r->keeper, history_mark_new(PB__HISTORY_KIND__HISTORY_SERVICE,
						    task.assignment->service_name, "exit",
						    sw_hash_str(status->last_exit) +
							    (uint64_t)(exit_ms / EXIT_FOLD_MS),
						    exit_ms, text));
}

void recorder_on_task_event(struct recorder *r, uint64_t task_id, enum task_event event)
{
	if (event == TASK_EVENT_DESTROY)
		ledger_remove_task(&r->ledger, task_id);
}

void recorder_forget_cluster(struct recorder *r)
{
	alarms_fini(&r->alarms);
	ledger_fini(&r->ledger);
	keeper_forget(r->keeper);
	msg_free((ProtobufCMessage *)take_ptr(&r->last_reading));
	r->sampled_at_ms = 0;
	r->marks_since_ms = 0;
}

/* ---- readers ---- */

static void write_container_metrics(const struct recorder *r, struct sw_buf *out)
{
	sw_autofree Pb__Container *containers = NULL;
	size_t n = 0, capacity = 0;
	Pb__Container c;

	for (uint64_t id = 0; tasks_describe_next(r->env.calls->tasks, id, &c);) {
		id = c.assignment->task->id;
		sw_grow(containers, capacity, n + 1);
		containers[n++] = c;
	}
	container_metrics_write(containers, n, r->last_reading, &r->survey.results, &r->ledger,
				sw_wall_ms(), out);
	sw_metric_write_gauge(out, "machine_memory_bytes", "The host's memory.",
			      (double)r->last_reading->memory);
	sw_metric_write_gauge(out, "machine_cpu_cores", "The host's logical CPUs.",
			      (double)sysconf(_SC_NPROCESSORS_ONLN));
}

void recorder_write_metrics(struct recorder *r, struct sw_buf *out)
{
	ledger_write_metrics(&r->ledger, out);
	if (r->last_reading == NULL)
		return;
	write_container_metrics(r, out);
	survey_refresh(&r->survey, r->env.calls);
}

bool recorder_read_now(struct recorder *r, void (*on_read)(void *arg), void *arg)
{
	bool is_fresh = !r->is_reading && sw_mono_ms() - r->read_at_ms < READING_PAUSE_MS;

	if (r->sampled_at_ms == 0 || !is_recording(r) || is_fresh)
		return false;
	r->on_read = on_read;
	r->on_read_arg = arg;
	start_reading(r);
	return true;
}

void recorder_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	keeper_answer(((struct recorder *)arg)->keeper, s, (const Pb__NodeHistoryRequest *)m);
}
