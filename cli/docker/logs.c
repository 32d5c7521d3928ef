/*
 * The logs of services, tasks and containers.
 *
 * A handler may run several times for one request. On the first run, await_object starts an RPC and
 * returns NULL. When the reply arrives, the handler runs again from the top, and await_object
 * returns the object (see request.h).
 */
#include "base/buf.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "cli/docker/find.h"

enum { LINE_BYTES_MAX = 1 << 20 };

struct log_options {
	uint64_t service_id;        /* if not 0, lines start with node, service and task IDs */
	int64_t since_ms, until_ms; /* wall-clock times; 0 if unset */
	int64_t tail;               /* number of lines from the end; -1 for all */
	bool with_stdout, with_stderr, with_timestamps;
};

static void logs_on_line(struct request *r, const ProtobufCMessage *m)
{
	const Pb__LogLine *line = (const Pb__LogLine *)m;
	const struct log_options *options = r->state;
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(LINE_BYTES_MAX);
	char time_text[32];

	/*
	 * A notice is a warning that some lines are missing. We can't pass it on to the client,
	 * because Docker's CLI exits if it receives a line that lacks the node, service and task
	 * IDs.
	 */
	if (*line->notice != 0) {
		sw_info("logs are incomplete", SW_STR("object", r->name_from_url),
			SW_STR("reason", line->notice));
		return;
	}
	if (!(line->is_stderr ? options->with_stderr : options->with_stdout) ||
	    (options->until_ms != 0 && line->time_ms > options->until_ms))
		return;
	if (options->with_timestamps) /* clients expect a fixed width, with nanoseconds */
		sw_buf_addf(&b, "%.23s000000Z ", sw_time_rfc3339(line->time_ms, time_text));
	if (options->service_id != 0)
		sw_buf_addf(&b,
			    "com.docker.swarm.node.id=%s,com.docker.swarm.service.id=%s,"
			    "com.docker.swarm.task.id=%s ",
			    sw_id_format(line->node_id).text,
			    sw_id_format(options->service_id).text,
			    sw_id_format(line->task_id).text);
	if (line->line.len > 0)
		sw_buf_add(&b, line->line.data, line->line.len);
	if (!line->partial || options->service_id != 0)
		sw_buf_add_char(&b, '\n');
	reply_output(r, line->is_stderr, b.data, b.len);
}

static void logs_on_deadline(struct request *r)
{
	reply_end(r, NULL);
}

static const struct request_callbacks callbacks = {.on_message = logs_on_line,
						   .on_timer = logs_on_deadline};

/*
 * Reads the query parameters and begins the response. Sets *follow to false if the `until`
 * parameter is in the past.
 */
static struct log_options *begin_logs(struct request *r, const Pb__TaskSpec *spec, bool *follow)
{
	struct log_options *options = r->state = sw_new(struct log_options);
	int64_t remaining_ms;

	options->since_ms = request_time_param(r, "since");
	options->until_ms = request_time_param(r, "until");
	options->tail =
		sw_streq(request_param(r, "tail"), "all") ? -1 : request_int_param(r, "tail", -1);
	options->with_stdout = request_bool_param(r, "stdout");
	options->with_stderr = request_bool_param(r, "stderr");
	options->with_timestamps = request_bool_param(r, "timestamps");
	if (!options->with_stdout && !options->with_stderr)
		sw_fail(&r->err, SW_EINVAL, "Bad parameters: you must choose at least one stream");
	if (!request_can_continue(r))
		return NULL;
	remaining_ms = options->until_ms - sw_wall_ms();
	*follow &= options->until_ms == 0 || remaining_ms > 0;
	if (*follow && remaining_ms > 0)
		sw_timer_set(&r->timer, (uint64_t)remaining_ms);
	reply_begin(r, spec->container->tty ? REPLY_TERMINAL : REPLY_FRAMES);
	return options;
}

/*
 * Streams the log of the service or task `id`. `seen_version` is the version that the object had
 * when we looked it up. The manager does not answer until it has caught up with that version. With
 * `is_container`, the stream has the container's earlier runs too, and ends when the task does.
 */
static void stream_from_manager(struct request *r, uint64_t id, uint64_t seen_version, bool follow,
				bool is_container)
{
	const struct log_options *options = r->state;
	struct sw_id_text ref = sw_id_format(id);
	Pb__LogsRequest req = PB__LOGS_REQUEST__INIT;

	req.ref = ref.text;
	req.min_index = seen_version;
	req.follow = follow;
	req.until_tasks_end = req.whole_container = is_container;
	req.tail = options->tail;
	req.since_ms = options->since_ms;
	stream_open(r, &callbacks, METHOD_ServiceLogs, &req);
}

/* `id` is the ID of the service `s` or of one of its tasks. */
static void send_service_logs(struct request *r, const Pb__Service *s, uint64_t id,
			      uint64_t seen_version)
{
	bool follow = request_bool_param(r, "follow");
	struct log_options *options = begin_logs(r, s->spec->task, &follow);

	if (options == NULL)
		return;
	options->service_id = request_bool_param(r, "details") ? s->id : 0;
	stream_from_manager(r, id, seen_version, follow, /* is_container */ false);
}

void logs_stream_service(struct request *r)
{
	const Pb__Service *s = find_service(r, r->name_from_url);

	if (s != NULL)
		send_service_logs(r, s, s->id, s->version);
}

void logs_stream_task(struct request *r)
{
	const Pb__Task *t = await_object(r, PB__KIND__KIND_TASK, r->name_from_url);
	const Pb__Service *s = t != NULL ? find_service(r, sw_id_format(t->service_id).text) : NULL;

	if (s != NULL)
		send_service_logs(r, s, t->id, t->version);
}

void reply_with_container_logs(struct request *r, const struct found_container *c, bool follow)
{
	const struct log_options *options = begin_logs(r, c->info->revision->task, &follow);
	Pb__TaskLogsRequest req = PB__TASK_LOGS_REQUEST__INIT;

	if (options == NULL)
		return;
	if (!c->is_local) {
		stream_from_manager(r, c->location.task_id, c->info->assignment->task->version,
				    follow, /* is_container */ true);
		return;
	}
	req.task_ids = (uint64_t *)&c->location.task_id;
	req.n_task_ids = 1;
	req.first_task_id = c->info->assignment->task->first_task_id;
	req.follow = follow;
	req.until_tasks_end = true;
	req.tail = options->tail;
	req.since_ms = options->since_ms;
	stream_open(r, &callbacks, METHOD_TaskLogs, &req);
}

void logs_stream_container(struct request *r)
{
	struct found_container found;

	if (find_container(r, &found))
		reply_with_container_logs(r, &found, request_bool_param(r, "follow"));
}
