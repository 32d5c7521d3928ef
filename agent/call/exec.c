/*
 * Control.Exec: runs a command in a task's container, and connects it to the caller's stream. A
 * call goes through these states:
 *
 *	awaiting the start message → running → ended (sending the last output) → exit reported
 *
 * At most one chunk of data is buffered. If the stream is full, we stop reading the command's
 * output. If the command stops reading its input, we pause the stream.
 *
 * If the caller disconnects, the command gets SIGHUP and then SIGKILL, unless it is detached.
 */
#include "agent/call/event_history.h"
#include "agent/call/stdio.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/access.h"
#include "runtime/container/process.h"

#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>

enum {
	KILL_GRACE_MS = 3000, /* between SIGHUP and SIGKILL */
	/*
	 * How long to wait for more output after the command has ended. The wait is limited because
	 * a background process may hold the output open forever.
	 */
	DRAIN_TIMEOUT_MS = 200,
};

struct exec {
	struct call call;
	struct rt_process *process; /* NULL unless the command is running */
	uint64_t task_id;           /* 0 until the start message has arrived */
	bool tty, detach;
	char id[65]; /* 32 bytes, in hex */
	bool ended;  /* the command has exited, or failed to start */
	struct stdio io;
	struct sw_timer drain_timer;
	Pb__TerminalSize terminal_size;
	Pb__ExecReply exit_reply; /* the last message to the caller */
	char reason[400];         /* storage for exit_reply.reason */
};

/* Closes the call once the caller has gone and the command is no longer running. */
static void exec_maybe_close(struct exec *e)
{
	if (e->call.stream != NULL || e->process != NULL || e->call.refcount.closing)
		return;
	stdio_close(&e->io);
	sw_timer_close(&e->drain_timer);
	call_close(&e->call);
}

static void exec_finish(struct exec *e, const struct sw_error *err)
{
	call_finish(&e->call, err);
	exec_maybe_close(e);
}

/* ---- the command's output ---- */

static void maybe_send_exit_reply(struct exec *e)
{
	if (e->call.stream == NULL || !e->ended || !stdio_output_has_ended(&e->io))
		return;
	e->exit_reply.ended = true;
	if (rpc_stream_send(e->call.stream, &e->exit_reply.base))
		exec_finish(e, NULL);
}

static bool io_on_data(struct stdio *io, enum stdio_channel channel, const void *p, size_t n)
{
	Pb__ExecReply m = PB__EXEC_REPLY__INIT;
	ProtobufCBinaryData data = {n, (uint8_t *)p};
	struct exec *e = container_of(io, struct exec, io);

	if (e->call.stream == NULL)
		return true;
	if (channel == STDIO_ERR)
		m.err = data;
	else
		m.out = data;
	if (e->ended)
		sw_timer_set(&e->drain_timer, DRAIN_TIMEOUT_MS);
	return rpc_stream_send(e->call.stream, &m.base);
}

/*
 * Whether any output has yet to be sent. Data that is still in the kernel's buffer counts too,
 * because on a busy host the drain timer may fire before the loop has read the pending output.
 */
static bool has_unsent_output(const struct relay *r)
{
	int n_unread_bytes = 0;

	return r->paused || (relay_is_open(r) && ioctl(r->fd, FIONREAD, &n_unread_bytes) == 0 &&
			     n_unread_bytes > 0);
}

static void exec_on_drain_timeout(struct sw_timer *t)
{
	struct exec *e = container_of(t, struct exec, drain_timer);

	for (int i = STDIO_OUT; i < STDIO_N_CHANNELS; i++) {
		struct stdio_file *file = &e->io.files[i];

		if (!file->is_open)
			continue;
		/* A slow caller must still get the remaining output. */
		if (has_unsent_output(&file->relay)) {
			sw_timer_set(t, DRAIN_TIMEOUT_MS);
			return;
		}
		relay_close(&file->relay);
	}
	maybe_send_exit_reply(e);
}

static void io_on_eof(struct stdio *io)
{
	maybe_send_exit_reply(container_of(io, struct exec, io));
}

/* ---- the command ---- */

static void set_terminal_size(const struct exec *e)
{
	const struct winsize size = {.ws_row = (unsigned short)e->terminal_size.rows,
				     .ws_col = (unsigned short)e->terminal_size.columns};

	const struct stdio_file *terminal = &e->io.files[STDIO_OUT];

	if (e->tty && terminal->is_open && relay_is_open(&terminal->relay) &&
	    e->terminal_size.rows != 0)
		(void)ioctl(terminal->relay.fd, TIOCSWINSZ, &size);
}

static void command_on_terminal_ready(int fd, void *ctx)
{
	struct exec *e = ctx;

	stdio_open(&e->io, STDIO_OUT, fd);
	set_terminal_size(e);
	if (e->call.stream != NULL) /* handle_start paused the stream to wait for the terminal */
		rpc_stream_set_paused(e->call.stream, false);
}

/* Whether the task has stopped. When a task stops, the commands running in it end too. */
static bool task_has_stopped(const struct exec *e)
{
	struct sw_error ignored;
	struct rt_container *c =
		tasks_get_running_container(e->call.env->tasks, e->task_id, &ignored);
	sw_autoclose int root_fd = -1;

	return c == NULL || rt_container_open_root(c, &root_fd, &ignored) != 0;
}

static void add_event(const struct exec *e, enum task_event event, const char *detail)
{
	if (e->call.env->event_history != NULL)
		event_history_add_exec(e->call.env->event_history, e->task_id, event, e->id,
				       detail);
}

static void command_on_end(const struct rt_process_result *result, void *ctx)
{
	struct exec *e = ctx;
	sw_autofree char *exit_code = sw_asprintf("%d", result->code);

	add_event(e, TASK_EVENT_EXEC_DIE, exit_code);
	e->process = NULL;
	e->ended = true;
	e->exit_reply.exit_code = result->code;
	/*
	 * When a command fails to start, the reason normally reaches the caller on standard error.
	 * Commands that are detached or use a terminal have no pipe for standard error, so the
	 * reason goes into the exit reply instead.
	 */
	if (!result->started && (e->tty || e->detach))
		snprintf(e->reason, sizeof e->reason, "%s", result->reason);
	else if (result->started && task_has_stopped(e))
		snprintf(e->reason, sizeof e->reason, "task %s ended on node %s",
			 sw_id_format(e->task_id).text, e->call.env->hostname);
	e->exit_reply.reason = e->reason;
	sw_timer_set(&e->drain_timer, DRAIN_TIMEOUT_MS);
	maybe_send_exit_reply(e);
	exec_maybe_close(e);
}

static int start_process(struct exec *e, const Pb__ExecStart *start, struct sw_error *err)
{
	static const struct rt_process_ops ops = {command_on_terminal_ready, command_on_end};
	struct rt_container *c = tasks_get_running_container(e->call.env->tasks, e->task_id, err);
	sw_autofree char **argv = sw_new_n(char *, start->n_command + 1);
	sw_autofree char **env = sw_new_n(char *, start->n_env + 1);
	bool piped = !start->tty && !start->detach;
	const bool needs_pipe[STDIO_N_CHANNELS] = {piped && start->input, piped, piped};
	struct stdio_pipes pipes;
	int rc;
	struct rt_process_spec spec = {.argv = argv,
				       .env = env,
				       .user = start->user,
				       .cwd = start->workdir,
				       .tty = start->tty,
				       .detach = start->detach,
				       .rows = e->terminal_size.rows,
				       .columns = e->terminal_size.columns};

	if (c == NULL)
		return err->code;
	for (size_t i = 0; i < start->n_command; i++)
		argv[i] = start->command[i];
	for (size_t i = 0; i < start->n_env; i++)
		env[i] = start->env[i];
	rc = stdio_make_pipes(&pipes, needs_pipe, err);
	spec.stdin_fd = pipes.child[STDIO_IN];
	spec.stdout_fd = pipes.child[STDIO_OUT];
	spec.stderr_fd = pipes.child[STDIO_ERR];
	if (rc == 0)
		rc = rt_process_start(c, &spec, &ops, e, &e->process, err);
	stdio_adopt_pipes(&e->io, &pipes, /* program_started */ rc == 0);
	if (rc == 0) { /* without the arguments, which read-only clients must not see */
		add_event(e, TASK_EVENT_EXEC_CREATE, argv[0]);
		add_event(e, TASK_EVENT_EXEC_START, argv[0]);
	}
	return rc;
}

/* ---- messages from the caller ---- */

/* Validates the start message. */
static int check_exec_start(const struct exec *e, const Pb__ExecStart *start, struct sw_error *err)
{
	if (e->task_id != 0)
		return sw_fail(err, SW_EINVAL, "the command was already started");
	if (start->location == NULL || start->location->task_id == 0 || start->n_command == 0 ||
	    *start->command[0] == 0)
		return sw_fail(err, SW_EINVAL, "a task and a command are required");
	if (start->detach && (start->tty || start->input))
		return sw_fail(err, SW_EINVAL,
			       "a detached command can't have a terminal or standard input");
	for (size_t i = 0; i < start->n_env; i++)
		if (strchr(start->env[i], '=') == NULL || *start->env[i] == '=')
			return sw_fail(err, SW_EINVAL, "\"%.80s\" is not of the form NAME=VALUE",
				       start->env[i]);
	return 0;
}

static void handle_start(struct exec *e, const Pb__ExecStart *start)
{
	struct sw_error err;
	int rc = check_exec_start(e, start, &err);

	if (rc == 0) {
		uint8_t id[32];

		sw_rand_secure_bytes(id, sizeof id);
		sw_hex(id, sizeof id, e->id);
		if (*start->id != 0)
			snprintf(e->id, sizeof e->id, "%s", start->id);
		e->task_id = start->location->task_id;
		e->tty = start->tty;
		e->detach = start->detach;
		if (start->size != NULL)
			e->terminal_size = *start->size;
		rc = start_process(e, start, &err);
	}
	if (rc == 0 && e->tty)
		rpc_stream_set_paused(e->call.stream, true); /* until the terminal is ready */
	else if (rc != 0 && e->process == NULL)
		exec_finish(e, &err);
}

/* A terminal uses one descriptor for both input and output. We store it under STDIO_OUT. */
static void write_input(struct exec *e, const void *p, size_t n)
{
	stdio_write(&e->io, e->tty ? STDIO_OUT : STDIO_IN, p, n);
}

static void exec_on_message(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	const Pb__ExecRequest *m = (const Pb__ExecRequest *)msg;
	struct exec *e = arg;

	(void)s;
	switch (m->part_case) {
	case PB__EXEC_REQUEST__PART_START:
		handle_start(e, m->start);
		break;
	case PB__EXEC_REQUEST__PART_DATA:
		write_input(e, m->data.data, m->data.len);
		break;
	case PB__EXEC_REQUEST__PART_SIZE:
		e->terminal_size = *m->size;
		set_terminal_size(e);
		break;
	default:
		break;
	}
}

/* A terminal can't be half-closed, so we write the end-of-file character to it instead. */
static void exec_on_half_close(struct rpc_stream *s, void *arg)
{
	static const char end_of_input = 4; /* Ctrl-D */
	struct exec *e = arg;

	(void)s;
	if (e->task_id == 0) {
		call_reject_missing_request(&e->call);
		exec_maybe_close(e);
	} else if (e->tty) {
		write_input(e, &end_of_input, 1);
	} else {
		stdio_end_input(&e->io);
	}
}

static void exec_on_writable(struct rpc_stream *s, void *arg)
{
	struct exec *e = arg;

	(void)s;
	stdio_resume(&e->io);
	maybe_send_exit_reply(e);
}

static void exec_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct exec *e = arg;

	(void)s;
	(void)status;
	e->call.stream = NULL;
	if (e->process != NULL && !e->detach)
		rt_process_stop(e->process, KILL_GRACE_MS);
	stdio_close(&e->io);
	exec_maybe_close(e);
}

void exec_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_message = exec_on_message,
						  .on_half_close = exec_on_half_close,
						  .on_writable = exec_on_writable,
						  .on_end = exec_on_stream_end};
	static const struct stdio_ops io_ops = {io_on_data, io_on_eof};
	static struct call_kind kind = {.plural_name = "exec sessions", .max_open = 1024};
	struct exec *e = call_new(arg, s, &ops, &kind, sizeof *e);

	(void)m;
	if (e == NULL)
		return;
	e->io = (struct stdio){.call = &e->call, .ops = &io_ops};
	pb__exec_reply__init(&e->exit_reply);
	pb__terminal_size__init(&e->terminal_size);
	sw_timer_init(&e->drain_timer, e->call.env->loop, &e->call.refcount, exec_on_drain_timeout);
}
