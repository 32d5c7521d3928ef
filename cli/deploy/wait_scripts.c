#include "cli/deploy/wait_scripts.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/deploy/wait_report.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

#include <sys/param.h>

#define SCRIPTS_DIR "/docker-entrypoint-initdb.d"

enum { LOG_TIMEOUT_MS = 10000, LOG_LINE_MAX_BYTES = 1000, SERVICES_MAX = 10 };

/* What a service's log says about its scripts. */
struct trace {
	uint64_t task_id; /* of the last line that names a script, or 0 */
	int64_t time_ms;
	bool is_complete;
};

/* The images of PostgreSQL, MySQL, MariaDB and MongoDB announce each script, and the end of all. */
static void trace_on_line(const ProtobufCMessage *m, void *arg)
{
	const Pb__LogLine *line = (const Pb__LogLine *)m;
	struct trace *trace = arg;

	if (line->line.len == 0)
		return;
	sw_autofree char *text =
		sw_strndup((const char *)line->line.data, MIN(line->line.len, LOG_LINE_MAX_BYTES));

	if (strstr(text, SCRIPTS_DIR "/") != NULL)
		*trace = (struct trace){line->task_id, line->time_ms};
	else if (strstr(text, "init process complete") != NULL ||
		 strstr(text, "init process done") != NULL)
		trace->is_complete = true;
}

/* A log that can't be read says nothing. */
static struct trace read_trace(const struct wait_scope *scope, const Pb__Service *s)
{
	const struct client_stream_ops ops = {.on_message = trace_on_line,
					      .timeout_ms = LOG_TIMEOUT_MS};
	const int64_t now_ms = sw_wall_ms() + scope->watch->clock_offset_ms;
	struct sw_id_text id = sw_id_format(s->id);
	Pb__LogsRequest request = PB__LOGS_REQUEST__INIT;
	struct trace trace = {0};
	struct sw_error ignored;

	request.ref = id.text;
	request.tail = -1;
	request.search = "init";
	request.since_ago_ms = (uint64_t)MAX(now_ms - scope->terms.command_start_ms, 1);
	if (client_call_streaming(scope->watch->client, METHOD_ServiceLogs, &request.base, &ops,
				  &trace, &ignored) != 0)
		return (struct trace){0};
	return trace;
}

static bool has_exited(const struct wait_scope *scope, const Pb__Task *t)
{
	return t->exits > 0 && t->last_exit_ms >= scope->terms.command_start_ms;
}

static bool mounts_scripts(const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_is_within(c->mounts[i]->target, SCRIPTS_DIR))
			return true;
	return false;
}

static void explain(const struct reporter *out, const struct wait_scope *scope,
		    const Pb__Service *s, const Pb__Task *t)
{
	const struct progress p = wait_scope_judge(scope, s);
	sw_autofree char *name = task_short_name(t, s);

	fprintf(out->err, "%s: its container failed during the scripts in " SCRIPTS_DIR ": %s\n",
		name, t->last_exit);
	if (p.condition.has_converged) /* otherwise wait_report shows the output */
		wait_report_output(out, scope, t, t->last_exit_ms, sw_mono_ms() + LOG_TIMEOUT_MS);
	fprintf(out->err,
		"The image runs them only when it starts without data, so the rest of them will "
		"never run. Correct the script, and start %s again without the data that it has "
		"just "
		"made. Or run the rest yourself, with \"swarmctl exec\".\n",
		s->spec->name);
}

static bool report_service(const struct reporter *out, const struct wait_scope *scope,
			   const Pb__Service *s, size_t *n_reads)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(scope->watch, s->id);
	const Pb__Task *failed = NULL;

	for (size_t i = 0; i < tasks.n; i++)
		if (has_exited(scope, tasks.items[i]))
			failed = tasks.items[i];
	if (failed == NULL || ++*n_reads > SERVICES_MAX)
		return false;
	const struct trace trace = read_trace(scope, s);

	for (size_t i = 0; !trace.is_complete && i < tasks.n; i++) {
		const Pb__Task *t = tasks.items[i];

		/* If a later run has named a script, it has not skipped them. */
		if (t->id == trace.task_id && has_exited(scope, t) &&
		    (trace.time_ms <= t->last_exit_ms || trace.time_ms < t->started_ms)) {
			explain(out, scope, s, t);
			return true;
		}
	}
	if (trace.task_id == 0 && !trace.is_complete && s->update == NULL &&
	    mounts_scripts(s->spec->task->container) &&
	    wait_scope_judge(scope, s).condition.has_converged)
		reporter_warn(out,
			      "a container of %s failed (%s). If that was its first start, the "
			      "scripts in " SCRIPTS_DIR
			      " may not all have run; see: swarmctl service logs %s",
			      s->spec->name, failed->last_exit, s->spec->name);
	return false;
}

const Pb__Service *scripts_report_failures(const struct reporter *out,
					   const struct wait_scope *scope)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->services);
	const Pb__Service *found = NULL;
	size_t n_reads = 0;

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		const Pb__ContainerSpec *c =
			s->spec->task != NULL ? s->spec->task->container : NULL;
		const bool has_volume = c != NULL && c->n_mounts + s->n_anonymous_targets > 0;

		if (has_volume && !service_is_job(s) && wait_scope_includes(scope, s) &&
		    report_service(out, scope, s, &n_reads))
			found = s;
	}
	return found;
}
