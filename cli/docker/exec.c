/*
 * Handles `docker exec` and `docker attach`. Both hijack the HTTP connection: after the headers,
 * the connection carries the process's input and output.
 */
#include "base/rand.h"
#include "cli/docker/find.h"
#include "cli/output/detach_keys.h"
#include "proto/container.h"

enum { EXEC_MEMORY_LIMIT = 1 << 20 }; /* enough for a few thousand exec instances */
enum { EXIT_CANNOT_RUN = 126 };

/*
 * An exec instance represents one command. It is kept in memory because clients create, start and
 * inspect it in separate requests.
 */
struct exec {
	struct sw_list link;
	char id[65];          /* 32 random bytes, in hex */
	Pb__ExecStart *start; /* the RPC message that starts the command */
	size_t memory_bytes;  /* counts toward EXEC_MEMORY_LIMIT */
	struct container_id container_id;
	bool is_local; /* the container is on this node */
	bool attach_stdout, attach_stderr, started;
	/* The HTTP request that started the command. NULL unless the command is running. */
	struct request *active_request;
	int exit_code;
	struct detach_keys detach_keys;
};

struct attachment {
	bool has_terminal;
	struct detach_keys detach_keys;
};

static void send_input(struct request *r, const void *p, size_t n)
{
	Pb__ExecRequest m = PB__EXEC_REQUEST__INIT;

	m.part_case = PB__EXEC_REQUEST__PART_DATA;
	m.data = (ProtobufCBinaryData){n, (uint8_t *)p};
	stream_send(r, &m);
}

/* Ends the response if the input has the detach keys. */
static void send_typed_input(struct request *r, struct detach_keys *keys, const void *p, size_t n)
{
	sw_autofree char *text = sw_alloc(n + DETACH_KEYS_MAX);
	bool detaches = detach_keys_scan(keys, p, n, text, &n);

	if (n > 0)
		send_input(r, text, n);
	if (detaches)
		reply_end(r, NULL);
}

static void send_output(struct request *r, const Pb__ExecReply *m, bool with_stdout,
			bool with_stderr)
{
	reply_output(r, /* is_stderr */ false, m->out.data, with_stdout ? m->out.len : 0);
	reply_output(r, /* is_stderr */ true, m->err.data, with_stderr ? m->err.len : 0);
}

static void open_exec_stream(struct request *r, const struct request_callbacks *callbacks,
			     enum cli_method method, Pb__ExecStart *start)
{
	Pb__ExecRequest m = PB__EXEC_REQUEST__INIT;

	m.part_case = PB__EXEC_REQUEST__PART_START;
	m.start = start;
	stream_open(r, callbacks, method, &m);
}

/* ---- create, inspect, resize ---- */

static void evict_old_execs(struct dockerd *d)
{
	sw_list_each_safe (l, &d->execs) {
		struct exec *e = sw_list_entry(l, struct exec, link);

		if (d->exec_bytes <= EXEC_MEMORY_LIMIT)
			return;
		if (e->active_request != NULL)
			continue;
		d->exec_bytes -= e->memory_bytes;
		sw_list_remove(l);
		msg_free(&e->start->base);
		free(e);
	}
}

static struct exec *find_exec(struct request *r)
{
	sw_list_each (l, &r->dockerd->execs)
		if (sw_streq(sw_list_entry(l, struct exec, link)->id, r->name_from_url))
			return sw_list_entry(l, struct exec, link);
	sw_fail(&r->err, SW_ENOTFOUND, "No such exec instance: %s", r->name_from_url);
	return NULL;
}

static void read_console_size(const json_t *json, Pb__TerminalSize *size)
{
	const json_t *pair = json_at_path(json, "ConsoleSize");

	if (json_array_size(pair) != 2)
		return;
	size->rows = (uint32_t)json_integer_value(json_array_get(pair, 0));
	size->columns = (uint32_t)json_integer_value(json_array_get(pair, 1));
}

static int finish_reading_exec_config(const json_t *json, void *message, struct sw_error *err)
{
	Pb__ExecStart *start = message;
	size_t n_kept = 0;

	/*
	 * Drop entries without "=". `docker exec -e NAME` sends such an entry if NAME is not set in
	 * the client's environment.
	 */
	for (size_t i = 0; i < start->n_env; i++) {
		if (strchr(start->env[i], '=') != NULL)
			start->env[n_kept++] = start->env[i];
		else
			free(start->env[i]);
	}
	start->n_env = n_kept;
	start->size = msg_new(&pb__terminal_size__descriptor);
	read_console_size(json, start->size);
	return start->n_command > 0 ? 0 : sw_fail(err, SW_EINVAL, "No exec command specified");
}

static const struct map_row exec_config_rows[] = {
	{"Cmd", "command"},
	{"Env", "env"},
	{"User", "user"},
	{"WorkingDir", "workdir"},
	{"Tty", "tty"},
	{"AttachStdin", "input"},
	{"Privileged",
	 .unsupported_hint = "a command always runs with its container's capabilities"},
	{0},
};
static const struct map exec_config_map = {exec_config_rows, .read = finish_reading_exec_config};

void exec_create(struct request *r)
{
	sw_automsg Pb__ExecStart *start = msg_new(&pb__exec_start__descriptor);
	struct found_container found;
	struct detach_keys detach_keys;
	uint8_t id_bytes[32];
	struct exec *e;

	if (!find_container(r, &found) ||
	    map_from_json(&exec_config_map, r->body, start, &r->err) != 0 ||
	    detach_keys_parse(json_text_at_path(r->body, "DetachKeys"), start->tty, &detach_keys,
			      &r->err) != 0)
		return;
	if (found.info->paused) {
		sw_fail(&r->err, SW_EPRECOND,
			"Container %s is paused, unpause the container before exec",
			r->name_from_url);
		return;
	}
	if (found.info->state != PB__CONTAINER_STATE__CONTAINER_RUNNING) {
		sw_fail(&r->err, SW_EPRECOND, "container %s is not running", r->name_from_url);
		return;
	}
	evict_old_execs(r->dockerd);
	start->location = msg_clone(&found.location.base);
	e = sw_new(struct exec);
	e->start = take_ptr(&start);
	e->container_id = container_id_of(found.info->assignment->task);
	e->is_local = found.is_local;
	e->detach_keys = detach_keys;
	e->attach_stdout = is_set_at_path(r->body, "AttachStdout");
	e->attach_stderr = is_set_at_path(r->body, "AttachStderr");
	e->exit_code = EXIT_CANNOT_RUN; /* until the real exit code arrives */
	sw_rand_secure_bytes(id_bytes, sizeof id_bytes);
	sw_hex(id_bytes, sizeof id_bytes, e->id);
	msg_set_str(&e->start->id, e->id);
	e->memory_bytes = sizeof *e + msg_heap_size(&e->start->base);
	sw_list_append(&r->dockerd->execs, &e->link);
	r->dockerd->exec_bytes += e->memory_bytes;
	reply_json(r, 201, json_pack("{ss}", "Id", e->id));
}

void exec_inspect(struct request *r)
{
	const struct exec *e = find_exec(r);
	json_t *json, *args;

	if (e == NULL)
		return;
	args = json_array();
	for (size_t i = 1; i < e->start->n_command; i++)
		json_array_append_new(args, json_string(e->start->command[i]));
	json = json_pack("{sssssbsbsbsbsi}", "ID", e->id, "ContainerID", e->container_id.text,
			 "Running", e->active_request != NULL, "OpenStdin", e->start->input,
			 "OpenStdout", e->attach_stdout, "OpenStderr", e->attach_stderr, "Pid", 0);
	set_json_at_path(json, "ExitCode",
			 e->started && e->active_request == NULL ? json_integer(e->exit_code)
								 : json_null());
	set_json_at_path(json, "ProcessConfig",
			 json_pack("{sbsssoss}", "tty", e->start->tty, "entrypoint",
				   e->start->command[0], "arguments", args, "user",
				   e->start->user));
	reply_json(r, 200, json);
}

void exec_resize(struct request *r)
{
	struct exec *e = find_exec(r);
	int64_t rows = request_int_param(r, "h", 0), columns = request_int_param(r, "w", 0);
	Pb__ExecRequest m = PB__EXEC_REQUEST__INIT;

	if (!request_can_continue(r))
		return;
	m.part_case = PB__EXEC_REQUEST__PART_SIZE;
	m.size = e->start->size;
	m.size->rows = (uint32_t)rows;
	m.size->columns = (uint32_t)columns;
	if (e->active_request != NULL)
		stream_send(e->active_request, &m);
	reply_empty(r, 200);
}

/* ---- start ---- */

static void exec_on_message(struct request *r, const ProtobufCMessage *message)
{
	const Pb__ExecReply *m = (const Pb__ExecReply *)message;
	struct exec *e = r->state;

	send_output(r, m, e->attach_stdout, e->attach_stderr);
	if (!m->ended)
		return;
	e->exit_code = m->exit_code;
	if (*m->reason != 0 && e->start->detach) {
		sw_fail(&r->err, SW_EINVAL, "%s", m->reason);
		reply_end(r, &r->err);
	} else if (*m->reason != 0) {
		reply_output(r, /* is_stderr */ true, m->reason, strlen(m->reason));
		reply_output(r, /* is_stderr */ true, "\r\n", 2);
	}
}

/* Forwards the client's input to the command. */
static void exec_on_data(struct request *r, const void *p, size_t n)
{
	struct exec *e = r->state;

	if (e->start->input)
		send_typed_input(r, &e->detach_keys, p, n);
}

/*
 * Forwards EOF only if the command's stdin is attached. A client that has not attached stdin sends
 * EOF immediately. Forwarding that EOF would close our side of the RPC stream, which we still need
 * for resizing the terminal.
 */
static void exec_on_data_end(struct request *r)
{
	if (((const struct exec *)r->state)->start->input && r->streams[0] != NULL)
		rpc_stream_half_close(r->streams[0]);
}

static void exec_on_close(struct request *r)
{
	struct exec *e = take_ptr(&r->state);

	e->active_request = NULL;
}

void exec_start(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = exec_on_message,
							   .on_data = exec_on_data,
							   .on_data_end = exec_on_data_end,
							   .on_close = exec_on_close};
	struct exec *e = find_exec(r);

	if (e != NULL && e->started)
		sw_fail(&r->err, SW_EPRECOND, "exec command %s has already been started", e->id);
	if (!request_can_continue(r))
		return;
	e->started = true;
	e->active_request = r;
	r->state = e;
	read_console_size(r->body, e->start->size);
	e->start->detach = is_set_at_path(r->body, "Detach");
	if (e->start->detach)
		e->start->tty = e->start->input = e->attach_stdout = e->attach_stderr = false;
	else
		reply_hijack(r, is_set_at_path(r->body, "Tty"));
	/* TaskExec goes to this node's agent; Exec reaches another node through a manager. */
	open_exec_stream(r, &callbacks, e->is_local ? METHOD_TaskExec : METHOD_Exec, e->start);
}

/* ---- attach ---- */

/*
 * Relays the container's output to the client. r->state is a struct attachment.
 *
 * `docker run` starts the container as soon as it receives our HTTP headers. We therefore delay the
 * headers until the agent's first message shows that we are attached. Otherwise the earliest output
 * could be lost.
 */
static void attach_on_message(struct request *r, const ProtobufCMessage *m)
{
	if (r->reply_format == REPLY_NOT_STARTED)
		reply_hijack(r, ((const struct attachment *)r->state)->has_terminal);
	send_output(r, (const Pb__ExecReply *)m, request_bool_param(r, "stdout"),
		    request_bool_param(r, "stderr"));
}

static void attach_on_data(struct request *r, const void *p, size_t n)
{
	send_typed_input(r, &((struct attachment *)r->state)->detach_keys, p, n);
}

/* docker-py drops what it reads along with the headers, so the output follows them a moment later. */
static void reply_with_past_output(struct request *r, const struct found_container *found, bool tty)
{
	enum { TIME_TO_READ_HEADERS_MS = 50 };

	if (r->reply_format == REPLY_TERMINAL || r->reply_format == REPLY_FRAMES) {
		reply_with_container_logs(r, found, /* follow */ false);
		return;
	}
	reply_hijack(r, tty);
	request_retry_in(r, TIME_TO_READ_HEADERS_MS);
}

void exec_attach(struct request *r)
{
	static const struct request_callbacks callbacks = {.on_message = attach_on_message,
							   .on_data = attach_on_data};
	Pb__ExecStart start = PB__EXEC_START__INIT;
	struct found_container found;

	if (!find_container(r, &found))
		return;
	const Pb__ContainerSpec *spec = found.info->revision->task->container;
	bool replay_logs = request_bool_param(r, "logs") &&
			   found.info->state != PB__CONTAINER_STATE__CONTAINER_CREATED;

	struct attachment attachment = {.has_terminal = spec->tty};

	if (detach_keys_parse(request_param(r, "detachKeys"), spec->tty, &attachment.detach_keys,
			      &r->err) != 0)
		return;
	start.location = &found.location;
	start.input = request_bool_param(r, "stdin");
	start.awaits_next_run = found.info->state == PB__CONTAINER_STATE__CONTAINER_EXITED;
	if (!request_bool_param(r, "stream")) {
		reply_with_past_output(r, &found, spec->tty);
	} else if (replay_logs && !start.input) {
		reply_hijack(r, spec->tty);
		reply_with_container_logs(r, &found, /* follow */ true);
	} else if (find_local_container(r) != NULL) {
		r->state = sw_memdup(&attachment, sizeof attachment);
		open_exec_stream(r, &callbacks, METHOD_ContainerAttach, &start);
	}
}
