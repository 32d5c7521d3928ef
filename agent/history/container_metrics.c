#include "agent/history/container_metrics.h"

#include "base/mem.h"
#include "base/metrics.h"
#include "base/str.h"
#include "base/utf8.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/container/container_options.h"
#include "proto/msg.h"
#include "runtime/container/usage.h"

#include <math.h>

enum { LABEL_VALUE_MAX_BYTES = 512, LABELS_MAX_BYTES = 16 << 10 };

/* ---- figures ---- */

enum figure {
	CPU,
	CPU_USER,
	CPU_SYSTEM,
	CPU_PERIODS,
	CPU_THROTTLED_PERIODS,
	CPU_THROTTLED,
	CPU_QUOTA,
	CPU_PERIOD,
	MEMORY,
	WORKING_SET,
	RSS,
	CACHE,
	MEMORY_LIMIT,
	OOM_KILLS,
	RECEIVED,
	SENT,
	READ,
	WRITTEN,
	READS,
	WRITES,
	LAYER,
	RUNNING,
	SLEEPING,
	UNINTERRUPTIBLE,
	STOPPED,
	THREADS,
	STARTED,
	LAST_SEEN,
	RESTARTS,
	N_FIGURES
};

static const struct {
	const char *name, *type,
		*help; /* NULL if the figure is another sample of the metric before it */
	const char *label;
} metrics[N_FIGURES] = {
	[CPU] = {"container_cpu_usage_seconds_total", "counter", "CPU time used, on all CPUs.",
		 ",cpu=\"total\""},
	[CPU_USER] = {"container_cpu_user_seconds_total", "counter",
		      "CPU time used outside the kernel."},
	[CPU_SYSTEM] = {"container_cpu_system_seconds_total", "counter",
			"CPU time used in the kernel."},
	[CPU_PERIODS] = {"container_cpu_cfs_periods_total", "counter",
			 "Periods in which a container with a CPU limit has run."},
	[CPU_THROTTLED_PERIODS] = {"container_cpu_cfs_throttled_periods_total", "counter",
				   "Periods in which the container reached its CPU limit."},
	[CPU_THROTTLED] = {"container_cpu_cfs_throttled_seconds_total", "counter",
			   "Time for which its CPU limit has held the container up."},
	[CPU_QUOTA] = {"container_spec_cpu_quota", "gauge",
		       "Microseconds of CPU time allowed in each period, if there is a limit."},
	[CPU_PERIOD] = {"container_spec_cpu_period", "gauge", "Microseconds in that period."},
	[MEMORY] = {"container_memory_usage_bytes", "gauge", "Memory used, with all of the cache."},
	[WORKING_SET] = {"container_memory_working_set_bytes", "gauge",
			 "Memory used, less inactive cache."},
	[RSS] = {"container_memory_rss", "gauge", "Bytes of memory that no file backs."},
	[CACHE] = {"container_memory_cache", "gauge", "Bytes of the page cache."},
	[MEMORY_LIMIT] = {"container_spec_memory_limit_bytes", "gauge",
			  "The memory limit, or 0 if there is none."},
	[OOM_KILLS] =
		{"container_oom_events_total", "counter",
		 "Processes that the kernel has killed for lack of memory, over all restarts."},
	[RECEIVED] = {"container_network_receive_bytes_total", "counter",
		      "Bytes received on all interfaces but loopback."},
	[SENT] = {"container_network_transmit_bytes_total", "counter",
		  "Bytes sent on all interfaces but loopback."},
	[READ] = {"container_fs_reads_bytes_total", "counter", "Bytes read from all disks."},
	[WRITTEN] = {"container_fs_writes_bytes_total", "counter", "Bytes written to all disks."},
	[READS] = {"container_fs_reads_total", "counter", "Requests to read, to all disks."},
	[WRITES] = {"container_fs_writes_total", "counter", "Requests to write, to all disks."},
	[LAYER] = {"container_fs_usage_bytes", "gauge",
		   "Disk space of the files that the container has written outside its mounts."},
	[RUNNING] = {"container_tasks_state", "gauge", "Processes in each state.",
		     ",state=\"running\""},
	[SLEEPING] = {.label = ",state=\"sleeping\""},
	[UNINTERRUPTIBLE] = {.label = ",state=\"uninterruptible\""},
	[STOPPED] = {.label = ",state=\"stopped\""},
	[THREADS] = {"container_threads", "gauge", "Threads in the container."},
	[STARTED] = {"container_start_time_seconds", "gauge",
		     "Time of the container's last start."},
	[LAST_SEEN] = {"container_last_seen", "gauge", "The time now, while the container runs."},
	[RESTARTS] = {"swarm_container_restarts_total", "counter",
		      "Times that the container was restarted by its restart policy."},
};

/* One container's samples. A figure that it does not have is NAN. */
struct row {
	char *labels;
	double figures[N_FIGURES];
};

/* cgroup v1 has other names than v2. */
static double memory_stat(const Pb__TaskUsage *u, const char *v1_key, const char *v2_key)
{
	return (double)(rt_usage_parse_field(u->memory_stat, v1_key)
				?: rt_usage_parse_field(u->memory_stat, v2_key));
}

static void set_cpu_limit(const Pb__Resources *limits, const Pb__TaskUsage *u, double *figures)
{
	figures[CPU_PERIOD] = CPU_PERIOD_DEFAULT_US;
	if (limits != NULL && limits->cpu_period_us != 0)
		figures[CPU_PERIOD] = (double)limits->cpu_period_us;
	if (limits == NULL || limits->nano_cpus == 0)
		return;
	figures[CPU_QUOTA] = (double)cpu_quota_of(limits);
	figures[CPU_PERIODS] = (double)u->cpu_periods;
	figures[CPU_THROTTLED_PERIODS] = (double)u->cpu_throttled_periods;
	figures[CPU_THROTTLED] = (double)u->cpu_throttled_ns / 1e9;
}

static void set_usage(const Pb__TaskUsage *u, double *figures)
{
	figures[CPU] = (double)u->cpu_ns / 1e9;
	figures[CPU_USER] = (double)u->cpu_user_ns / 1e9;
	figures[CPU_SYSTEM] = (double)u->cpu_system_ns / 1e9;
	figures[MEMORY] = (double)u->memory_with_cache;
	figures[WORKING_SET] = (double)u->memory;
	figures[RSS] = memory_stat(u, "total_rss", "anon");
	figures[CACHE] = memory_stat(u, "total_cache", "file");
	figures[MEMORY_LIMIT] = (double)u->memory_limit;
	figures[READ] = (double)u->bytes_read;
	figures[WRITTEN] = (double)u->bytes_written;
	figures[READS] = (double)u->reads;
	figures[WRITES] = (double)u->writes;
	figures[THREADS] = u->processes;
	if (!u->has_own_network)
		return;
	figures[RECEIVED] = (double)u->bytes_received;
	figures[SENT] = (double)u->bytes_sent;
}

static int compare_id_with_usage(const void *id, const void *element)
{
	uint64_t a = *(const uint64_t *)id, b = (*(Pb__TaskUsage *const *)element)->task_id;

	return (a > b) - (a < b);
}

static const Pb__TaskUsage *find_usage(const Pb__NodeUsage *reading, uint64_t task_id)
{
	Pb__TaskUsage *const *found;

	if (reading->n_tasks == 0)
		return NULL;
	found = bsearch(&task_id, reading->tasks, reading->n_tasks, sizeof(Pb__TaskUsage *),
			compare_id_with_usage);
	/* A container that exited while it was being read has zeros, which would pass for a reset. */
	return found != NULL && (*found)->cpu_ns > 0 ? *found : NULL;
}

static int compare_id_with_surveyed(const void *id, const void *element)
{
	uint64_t a = *(const uint64_t *)id,
		 b = ((const struct surveyed_container *)element)->task_id;

	return (a > b) - (a < b);
}

static void set_surveyed(const struct survey_results *survey, uint64_t task_id, double *figures)
{
	if (survey->n == 0)
		return;
	const struct surveyed_container *c = bsearch(&task_id, survey->containers, survey->n,
						     sizeof *c, compare_id_with_surveyed);

	if (c == NULL)
		return;
	if (!c->layer.is_partial)
		figures[LAYER] = (double)c->layer.n_bytes;
	figures[RUNNING] = c->processes.n_running;
	figures[SLEEPING] = c->processes.n_sleeping;
	figures[UNINTERRUPTIBLE] = c->processes.n_uninterruptible;
	figures[STOPPED] = c->processes.n_stopped;
}

static void clear_figures(double *figures)
{
	for (size_t i = 0; i < N_FIGURES; i++)
		figures[i] = NAN;
}

static void set_figures(const Pb__Container *c, const Pb__NodeUsage *reading,
			const struct survey_results *survey, int64_t now_ms, double *figures)
{
	const Pb__TaskUsage *usage = find_usage(reading, c->assignment->task->id);

	clear_figures(figures);
	figures[RESTARTS] = c->status->restarts;
	if (c->state != PB__CONTAINER_STATE__CONTAINER_RUNNING)
		return;
	figures[STARTED] = (double)c->started_ms / 1000;
	figures[LAST_SEEN] = (double)now_ms / 1000;
	if (usage == NULL)
		return;
	set_usage(usage, figures);
	set_cpu_limit(c->revision->task->limits, usage, figures);
	set_surveyed(survey, c->assignment->task->id, figures);
}

/* cAdvisor gives the host's traffic to the root cgroup. */
static void describe_host(const Pb__HostUsage *host, struct row *ret)
{
	ret->labels = sw_strdup("id=\"/\"");
	clear_figures(ret->figures);
	ret->figures[RECEIVED] = (double)host->bytes_received;
	ret->figures[SENT] = (double)host->bytes_sent;
}

/* ---- labels ---- */

/* The port has no password, so a container's other labels, which may be private, are left out. */
static const struct {
	const char *key, *name;
} exported_labels[] = {
	{COMPOSE_PROJECT_LABEL, "container_label_com_docker_compose_project"},
	{COMPOSE_SERVICE_LABEL, "container_label_com_docker_compose_service"},
	{"org.label-schema.group", "container_label_org_label_schema_group"},
	{STACK_LABEL, "container_label_com_docker_stack_namespace"},
	{"com.docker.swarm.node.id", "container_label_com_docker_swarm_node_id"},
	{"com.docker.swarm.service.name", "container_label_com_docker_swarm_service_name"},
	{"com.docker.swarm.task.name", "container_label_com_docker_swarm_task_name"},
};

/* Users choose these values, and Prometheus drops a whole scrape for one that is not UTF-8. */
static void add_label(struct sw_buf *labels, const char *name, const char *value)
{
	struct sw_error ignored;

	if (!sw_is_empty(value) && strlen(value) <= LABEL_VALUE_MAX_BYTES &&
	    sw_utf8_check(value, name, &ignored) == 0)
		sw_metric_append_label(labels, name, value);
}

static char *format_labels(const Pb__Container *c)
{
	struct sw_buf labels = SW_BUF_INIT(LABELS_MAX_BYTES);
	sw_automsg Pb__ContainerSpec *all = msg_new(&pb__container_spec__descriptor);
	sw_autofree char *name = container_name(c);
	/* cAdvisor has the cgroup's path here, and dashboards select by Docker's form of it. */
	sw_autofree char *id = sw_asprintf("/docker/%s", container_id_of(c->assignment->task).text);

	add_label(&labels, "id", id);
	add_label(&labels, "name", name);
	add_label(&labels, "image", container_shown_image(c));
	container_add_labels(c, &all->labels, &all->n_labels);
	for (size_t i = 0; i < SW_COUNT(exported_labels); i++)
		add_label(&labels, exported_labels[i].name,
			  msg_kv_get(all->labels, all->n_labels, exported_labels[i].key));
	return sw_buf_take(&labels);
}

/* ---- writing ---- */

static void write_samples(struct sw_metric m, enum figure figure, const struct row *rows,
			  size_t n_rows)
{
	for (size_t i = 0; i < n_rows; i++) {
		sw_autofree char *labels =
			sw_asprintf("%s%s", rows[i].labels, metrics[figure].label ?: "");

		if (!isnan(rows[i].figures[figure]))
			sw_metric_add_labeled(m, rows[i].figures[figure], labels);
	}
}

void container_metrics_write(const Pb__Container *containers, size_t n_containers,
			     const Pb__NodeUsage *reading, const struct survey_results *survey,
			     const struct ledger *ledger, int64_t now_ms, struct sw_buf *out)
{
	sw_autofree struct row *rows = sw_new_n(struct row, n_containers + 1);
	size_t n_rows = 0;

	for (size_t i = 0; i < n_containers; i++) {
		if (!container_is_up(&containers[i]))
			continue;
		rows[n_rows].labels = format_labels(&containers[i]);
		set_figures(&containers[i], reading, survey, now_ms, rows[n_rows].figures);
		rows[n_rows].figures[OOM_KILLS] =
			(double)ledger_all_kills(ledger, containers[i].assignment->task->id);
		n_rows++;
	}
	if (reading->host != NULL)
		describe_host(reading->host, &rows[n_rows++]);
	struct sw_metric m = {0};

	for (enum figure figure = 0; figure < N_FIGURES; figure++) {
		if (metrics[figure].name != NULL)
			m = sw_metric_begin(out, metrics[figure].name, metrics[figure].type,
					    metrics[figure].help);
		write_samples(m, figure, rows, n_rows);
	}
	for (size_t i = 0; i < n_rows; i++)
		free(rows[i].labels);
}
