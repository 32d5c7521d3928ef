/*
 * Serves the RPC methods Local.ContainerAttach and Control.Attach. They connect the caller to the
 * main process of a container, until that process exits. If the container is not running, the call
 * waits for it to start, so that no output is missed. The call uses the same messages as an exec call.
 */
#include "runtime/container/attach.h"
#include "agent/call/call.h"
#include "agent/call/event_history.h"
#include "agent/call/stdio.h"
#include "base/mem.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"

struct attach {
	struct call call;
	struct event_history_watch watch;
	struct stdio io;
	bool caller_sends_input;
	bool input_ended;
	unsigned rows, columns; /* of the caller's terminal; 0 if it has none */
	bool connected;         /* `io` is connected to the container */
};

static void attach_close(struct attach *a)
{
	sw_list_remove(&a->watch.link);
	stdio_close(&a->io);
	call_close(&a->call);
}

static void attach_finish(struct attach *a, const struct sw_error *err)
{
	call_finish(&a->call, err);
	attach_close(a);
}

static bool io_on_data(struct stdio *io, enum stdio_channel channel, const void *p, size_t n)
{
	Pb__ExecReply m = PB__EXEC_REPLY__INIT;

	*(channel == STDIO_ERR ? &m.err : &m.out) = (ProtobufCBinaryData){n, (uint8_t *)p};
	return io->call->stream == NULL || rpc_stream_send(io->call->stream, &m.base);
}

static void finish_if_output_ended(struct stdio *io)
{
	struct attach *a = container_of(io, struct attach, io);

	if (a->call.stream != NULL && a->connected && stdio_output_has_ended(io))
		attach_finish(a, NULL);
}

/* A container without a terminal has no size, and one that has just exited needs none. */
static void apply_terminal_size(const struct attach *a)
{
	const struct rt_container *c =
		tasks_get_created_or_running_container(a->call.env->tasks, a->watch.task_id, NULL);

	if (a->connected && a->rows > 0 && c != NULL)
		(void)!rt_attach_resize_terminal(c, a->rows, a->columns, NULL);
}

static void set_terminal_size(struct attach *a, const Pb__TerminalSize *size)
{
	a->rows = size->rows;
	a->columns = size->columns;
	apply_terminal_size(a);
}

static int connect_to_container(struct attach *a, const Pb__Container *c, struct sw_error *err)
{
	static const bool needs_pipe[STDIO_N_CHANNELS] = {[STDIO_OUT] = true, [STDIO_ERR] = true};
	const struct rt_container *container =
		tasks_get_created_or_running_container(a->call.env->tasks, a->watch.task_id, err);
	const Pb__TaskSpec *spec = c->revision->task;
	/* With Docker's StdinOnce option, stdin is closed when this caller's input ends. */
	bool stdin_once =
		a->caller_sends_input && !spec->container->tty &&
		(spec->awaits_attach || (spec->standalone != NULL && spec->standalone->stdin_once));
	struct stdio_pipes pipes;
	int rc;

	if (container == NULL)
		return err->code;
	rc = stdio_make_pipes(&pipes, needs_pipe, err);
	if (a->caller_sends_input && spec->container->stdin_open)
		pipes.parent[STDIO_IN] = rt_attach_open_input(container);
	if (rc == 0)
		rc = rt_attach_output(container, pipes.child[STDIO_OUT], pipes.child[STDIO_ERR],
				      stdin_once, err);
	stdio_adopt_pipes(&a->io, &pipes, /* program_started */ rc == 0);
	a->connected = true;
	apply_terminal_size(a);
	if (a->input_ended)
		stdio_end_input(&a->io);
	sw_list_remove(&a->watch.link);
	rpc_stream_set_paused(a->call.stream, false);
	return rc;
}

static void attach_on_task_event(struct event_history_watch *w, const Pb__Container *c,
				 enum task_event event)
{
	struct attach *a = container_of(w, struct attach, watch);
	struct sw_error err;

	w->task_id = c->assignment->task->id; /* it may be the container's next run */
	if (event == TASK_EVENT_FAIL || event == TASK_EVENT_DESTROY)
		attach_finish(a, NULL);
	else if (event == TASK_EVENT_BEFORE_START && connect_to_container(a, c, &err) != 0)
		attach_finish(a, &err);
}

static bool keeps_id_when_started(const Pb__TaskAssignment *a)
{
	return is_compose_container(a) && a->task->job_run == 0;
}

/* Handles the caller's start message. */
static int attach_start(struct attach *a, const Pb__ExecStart *start, struct sw_error *err)
{
	Pb__ExecReply confirmation = PB__EXEC_REPLY__INIT;
	Pb__Container container;

	if (a->watch.task_id != 0 || start->location == NULL)
		return sw_fail(err, SW_EINVAL, "expected a single start message that names a task");
	if (tasks_describe(a->call.env->tasks, start->location->task_id, &container, err) != 0)
		return err->code;
	bool follows_container =
		start->awaits_next_run && keeps_id_when_started(container.assignment);

	if (container.revision->task->standalone == NULL && !follows_container &&
	    container.state >= PB__CONTAINER_STATE__CONTAINER_EXITED)
		return sw_fail(err, SW_EPRECOND, "the task has ended: %s",
			       container.status->message);
	a->caller_sends_input = start->input;
	a->watch = (struct event_history_watch){.task_id = start->location->task_id,
						.on_event = attach_on_task_event};
	if (follows_container)
		a->watch.first_task_id = container_first_task_id(container.assignment->task);
	if (start->size != NULL)
		set_terminal_size(a, start->size);
	(void)!rpc_stream_send(a->call.stream, &confirmation.base);
	if (container.state == PB__CONTAINER_STATE__CONTAINER_RUNNING)
		return connect_to_container(a, &container, err);
	rpc_stream_set_paused(a->call.stream, true);
	event_history_add_watch(a->call.env->event_history, &a->watch);
	tasks_note_attachment(a->call.env->tasks, a->watch.task_id);
	return 0;
}

static void attach_on_message(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	const Pb__ExecRequest *m = (const Pb__ExecRequest *)msg;
	struct attach *a = arg;
	struct sw_error err;

	(void)s;
	if (m->part_case == PB__EXEC_REQUEST__PART_DATA)
		stdio_write(&a->io, STDIO_IN, m->data.data, m->data.len);
	else if (m->part_case == PB__EXEC_REQUEST__PART_SIZE)
		set_terminal_size(a, m->size);
	else if (m->part_case == PB__EXEC_REQUEST__PART_START &&
		 attach_start(a, m->start, &err) != 0)
		attach_finish(a, &err);
}

static void attach_on_half_close(struct rpc_stream *s, void *arg)
{
	struct attach *a = arg;

	(void)s;
	a->input_ended = true;
	stdio_end_input(&a->io);
	if (a->watch.task_id == 0) {
		call_reject_missing_request(&a->call);
		attach_close(a);
	}
}

static void attach_on_writable(struct rpc_stream *s, void *arg)
{
	struct attach *a = arg;

	(void)s;
	stdio_resume(&a->io);
	finish_if_output_ended(&a->io);
}

static void attach_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct attach *a = arg;

	(void)s;
	(void)status;
	a->call.stream = NULL;
	attach_close(a);
}

void attach_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {attach_on_message, attach_on_half_close,
						  attach_on_writable, attach_on_stream_end};
	static const struct stdio_ops io_ops = {io_on_data, finish_if_output_ended};
	static struct call_kind kind = {.plural_name = "attach sessions", .max_open = 256};
	struct attach *a = call_new(arg, s, &ops, &kind, sizeof *a);

	(void)m;
	if (a != NULL)
		a->io = (struct stdio){.call = &a->call, .ops = &io_ops};
}
