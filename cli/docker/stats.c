/*
 * `docker stats` and `docker top`, for the containers on this node.
 *
 * A request handler's first call to await_rpc starts the RPC and returns NULL. When the reply
 * arrives, the handler is run again, and this time await_rpc returns the reply (see request.h).
 */
#include "base/clock.h"
#include "cli/docker/find.h"
#include "cli/output/human.h"
#include "proto/container.h"

#include <unistd.h>

enum { SAMPLE_INTERVAL_MS = 1000 };
/* A stream skips the samples that a busy or restarting node does not deliver, for this long. */
enum { SILENCE_MAX_MS = 30000 };

/* ---- stats ---- */

struct sample {
	int64_t wall_ms;
	uint64_t monotonic_ns;
	uint64_t cpu_ns; /* the CPU time that the container has used */
	uint64_t n_periods, n_throttled_periods, throttled_ns;
};

/* All that a request keeps from one sample to the next. */
struct stats_state {
	uint64_t task_id, node_id;
	bool is_local;
	struct container_id id;
	struct sample previous; /* all zeros before the first */
	uint64_t sampled_ms;    /* on the event loop's clock */
	char name[];
};

/*
 * Returns a sample's CPU statistics in Docker's format. The field system_cpu_usage is the elapsed
 * time multiplied by the number of processors. Clients compute the CPU usage by comparing the
 * growth of total_usage with that of system_cpu_usage.
 */
static json_t *cpu_stats(const struct sample *s)
{
	json_int_t n_cpus = sysconf(_SC_NPROCESSORS_ONLN);
	json_t *per_cpu = json_array();

	/*
	 * Older clients use the length of this list as the number of processors. We only know the
	 * total CPU time, so we divide it evenly among the processors.
	 */
	for (json_int_t i = 0; i < n_cpus; i++)
		json_array_append_new(per_cpu, json_integer((json_int_t)s->cpu_ns / n_cpus));
	json_t *throttling = json_pack("{sIsIsI}", "periods", (json_int_t)s->n_periods,
				       "throttled_periods", (json_int_t)s->n_throttled_periods,
				       "throttled_time", (json_int_t)s->throttled_ns);

	return json_pack("{s{sIso}sIsIso}", "cpu_usage", "total_usage", (json_int_t)s->cpu_ns,
			 "percpu_usage", per_cpu, "system_cpu_usage",
			 (json_int_t)(s->monotonic_ns * (uint64_t)n_cpus & INT64_MAX),
			 "online_cpus", n_cpus, "throttling_data", throttling);
}

/* Clients subtract the inactive cache from `usage` themselves, if `stats` names it. */
static json_t *memory_stats(const Pb__TaskUsage *usage, uint64_t host_bytes)
{
	sw_autostrv char **lines = sw_strv_split(usage->memory_stat, '\n');
	json_t *stats = json_object();

	for (char **line = lines; line != NULL && *line != NULL; line++) {
		const char *space = strchr(*line, ' ');

		if (space != NULL)
			json_object_setn_new(stats, *line, (size_t)(space - *line),
					     json_integer(strtoll(space, NULL, 10)));
	}
	return json_pack("{sIsIso}", "usage",
			 (json_int_t)(usage->memory_with_cache ?: usage->memory), "limit",
			 (json_int_t)(usage->memory_limit ?: host_bytes), "stats", stats);
}

/* The sum over all devices stands under the device number 0:0. */
static json_t *block_io_entry(const char *operation, uint64_t n_bytes)
{
	return json_pack("{sisisssI}", "major", 0, "minor", 0, "op", operation, "value",
			 (json_int_t)n_bytes);
}

/*
 * Returns the container's statistics. A stopped container reports zero usage. Replaces
 * state->previous with the new sample.
 */
static json_t *stats_json(struct stats_state *state, const Pb__NodeUsage *node_usage)
{
	struct sample *previous = &state->previous;
	static const Pb__TaskUsage no_usage = PB__TASK_USAGE__INIT;
	const Pb__TaskUsage *usage = node_usage->n_tasks > 0 ? node_usage->tasks[0] : &no_usage;
	const struct sample now = {
		sw_wall_ms(),       node_usage->time_ns,          usage->cpu_ns,
		usage->cpu_periods, usage->cpu_throttled_periods, usage->cpu_throttled_ns};
	json_t *j = json_pack("{ssss+}", "id", state->id.text, "name", "/", state->name);

	set_json_at_path(j, "read", time_to_json(now.wall_ms));
	set_json_at_path(j, "preread", time_to_json(previous->wall_ms));
	set_json_at_path(j, "cpu_stats", cpu_stats(&now));
	set_json_at_path(j, "precpu_stats", cpu_stats(previous));
	set_json_at_path(j, "memory_stats", memory_stats(usage, node_usage->memory));
	set_json_at_path(j, "pids_stats.current", json_integer(usage->processes));
	set_json_at_path(j, "blkio_stats.io_service_bytes_recursive",
			 json_pack("[oo]", block_io_entry("read", usage->bytes_read),
				   block_io_entry("write", usage->bytes_written)));
	if (usage->has_own_network) /* false if the container uses the host's network */
		set_json_at_path(j, "networks.eth0",
				 json_pack("{sIsI}", "rx_bytes", (json_int_t)usage->bytes_received,
					   "tx_bytes", (json_int_t)usage->bytes_sent));
	*previous = now;
	return j;
}

/* Returns NULL if the request is waiting or has failed. */
static struct stats_state *await_state(struct request *r)
{
	struct found_container found;
	struct stats_state *state;

	if (r->state != NULL || !find_container(r, &found))
		return r->state;
	sw_autofree char *name = container_name(found.info);

	r->state = state = sw_alloc(sizeof *state + strlen(name) + 1);
	state->task_id = found.location.task_id;
	state->node_id = found.location.node_id;
	state->is_local = found.is_local;
	state->id = container_id_of(found.info->assignment->task);
	memcpy(state->name, name, strlen(name) + 1);
	request_free_answers(r);
	return state;
}

static const Pb__NodeUsage *await_usage(struct request *r, const struct stats_state *c)
{
	Pb__UsageRequest req = PB__USAGE_REQUEST__INIT;
	const Pb__UsageReply *reply;

	req.task_id = c->task_id;
	if (c->is_local)
		return await_rpc(r, METHOD_TaskUsage, &req);
	req.nodes = (uint64_t *)&c->node_id;
	req.n_nodes = 1;
	if ((reply = await_rpc(r, METHOD_Usage, &req)) == NULL)
		return NULL;
	if (reply->n_nodes == 1 && *reply->nodes[0]->error == 0)
		return reply->nodes[0];
	sw_fail(&r->err, SW_EUNAVAIL, "the node of container %.200s %s", r->name_from_url,
		reply->n_nodes == 1 ? reply->nodes[0]->error : "has been removed");
	return NULL;
}

static void skip_missing_sample(struct request *r, const struct stats_state *state)
{
	bool has_recent_sample = r->reply_format != REPLY_NOT_STARTED &&
				 uv_now(r->dockerd->loop) - state->sampled_ms < SILENCE_MAX_MS;

	if (has_recent_sample && request_ignore_error(r, SW_EUNAVAIL))
		request_retry_in(r, SAMPLE_INTERVAL_MS);
}

/* Runs once per sample; request_retry_in schedules the next run. */
void stats_send_resource_usage(struct request *r)
{
	struct stats_state *state = await_state(r);
	bool is_streaming = query_parse_flag(http_query(r->http, "stream") ?: "true"),
	     is_first_sample;
	sw_autojson json_t *j = NULL;
	const Pb__NodeUsage *node_usage;

	if (state == NULL)
		return;
	if ((node_usage = await_usage(r, state)) == NULL) {
		skip_missing_sample(r, state);
		return;
	}
	is_first_sample = state->previous.wall_ms == 0;
	state->sampled_ms = uv_now(r->dockerd->loop);
	j = stats_json(state, node_usage);
	/*
	 * CPU usage is computed from two samples, so a non-streamed response waits for the second
	 * one, unless the client set `one-shot`.
	 */
	if (!is_streaming && (!is_first_sample || request_bool_param(r, "one-shot"))) {
		reply_json(r, 200, take_ptr(&j));
		return;
	}
	if (is_streaming && !r->output_buffer_full) {
		reply_begin(r, REPLY_JSON);
		reply_line(r, take_ptr(&j));
	}
	if (is_streaming && node_usage->n_tasks == 0)
		reply_end(r, NULL);
	else
		request_retry_in(r, SAMPLE_INTERVAL_MS);
}

/* ---- top ---- */

static json_t *process_row(const Pb__TaskProcess *p)
{
	sw_autofree char *command = sw_strndup((const char *)p->command.data ?: "", p->command.len);
	char cpu_time[32];

	return json_pack("[oooso]", json_sprintf("%u", p->uid), json_sprintf("%u", p->pid),
			 json_sprintf("%u", p->parent_pid),
			 human_clock_time(p->cpu_seconds, cpu_time),
			 sanitized_json_string(command));
}

/*
 * The columns are always the same. The query parameter ps_args affects only the title of the last
 * column. As in ps, that title is "CMD" for the default arguments (-ef), and "COMMAND" otherwise.
 */
void stats_list_processes(struct request *r)
{
	const Pb__Container *c = find_local_container(r);
	const char *args = request_param(r, "ps_args");
	const char *command_title = *args == 0 || sw_streq(args, "-ef") ? "CMD" : "COMMAND";
	Pb__UsageRequest req = PB__USAGE_REQUEST__INIT;
	const Pb__NodeUsage *usage;
	json_t *rows;

	req.task_id = c != NULL ? c->assignment->task->id : 0;
	req.list_processes = true;
	if ((usage = await_rpc(r, METHOD_TaskUsage, &req)) == NULL)
		return;
	if (usage->n_tasks == 0 || usage->tasks[0]->n_process_list == 0) {
		sw_fail(&r->err, SW_EPRECOND, "container %s is not running", r->name_from_url);
		return;
	}
	if (usage->tasks[0]->process_list_is_cut) {
		sw_fail(&r->err, SW_ETOOBIG, "the process list of container %s is too long",
			r->name_from_url);
		return;
	}
	rows = json_array();
	for (size_t i = 0; i < usage->tasks[0]->n_process_list; i++)
		json_array_append_new(rows, process_row(usage->tasks[0]->process_list[i]));
	reply_json(r, 200,
		   json_pack("{s[sssss]so}", "Titles", "UID", "PID", "PPID", "TIME", command_title,
			     "Processes", rows));
}
