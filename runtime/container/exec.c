/*
 * Runs a time-limited command in a container, and captures its output. The result is reported as
 * soon as the command exits, even if another process, such as a daemon started by the command,
 * still holds the output pipe open.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/process.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

struct rt_exec {
	struct rt_process *process;
	int output_read_fd; /* the read end of the output pipe */
	uv_poll_t output_poll;
	struct sw_timer deadline_timer;
	unsigned n_open_handles; /* libuv handles; the struct is freed when this reaches 0 */
	size_t output_len;
	bool keeps_last_output;
	struct rt_exec_result result;
	rt_exec_done_fn on_done;
	void *ctx;
};

static void exec_on_handle_closed(struct rt_exec *e)
{
	if (--e->n_open_handles > 0)
		return;
	close(e->output_read_fd);
	free(e);
}

static void poll_on_close(uv_handle_t *h)
{
	exec_on_handle_closed(container_of((uv_poll_t *)h, struct rt_exec, output_poll));
}

static void timer_on_close(uv_handle_t *h)
{
	exec_on_handle_closed(container_of((uv_timer_t *)h, struct rt_exec, deadline_timer.uv));
}

static void keep_last_output(struct rt_exec *e, const char *bytes, size_t n)
{
	const size_t capacity = sizeof e->result.output - 1;
	size_t n_new = MIN(n, capacity), n_old = MIN(e->output_len, capacity - n_new);
	char *output = e->result.output;

	memmove(output, output + e->output_len - n_old, n_old);
	memcpy(output + n_old, bytes + n - n_new, n_new);
	e->output_len = n_old + n_new;
	output[e->output_len] = 0;
	for (size_t i = n_old; i < e->output_len; i++)
		output[i] = output[i] ?: ' '; /* a NUL would hide the rest */
}

/*
 * Reads only once, so that a command that prints without end can't hold the event loop. One read is
 * enough to fill the result. Returns false at the end of the stream.
 */
static bool read_output(struct rt_exec *e)
{
	char buf[8 * sizeof e->result.output];
	ssize_t n_read = read(e->output_read_fd, buf, sizeof buf);
	size_t space = sizeof e->result.output - 1 - e->output_len, n_to_copy;

	if (n_read <= 0)
		return n_read < 0 && (errno == EAGAIN || errno == EINTR);
	if (e->keeps_last_output) {
		keep_last_output(e, buf, (size_t)n_read);
		return true;
	}
	n_to_copy = (size_t)n_read < space ? (size_t)n_read : space;
	memcpy(e->result.output + e->output_len, buf, n_to_copy);
	e->output_len += n_to_copy;
	e->result.output[e->output_len] = 0;
	return true;
}

static void exec_on_readable(uv_poll_t *h, int status, int events)
{
	struct rt_exec *e = container_of(h, struct rt_exec, output_poll);

	(void)events;
	if (status < 0 || !read_output(e))
		uv_poll_stop(h);
}

static void exec_on_deadline(struct sw_timer *t)
{
	struct rt_exec *e = container_of(t, struct rt_exec, deadline_timer);

	e->result.timed_out = true;
	rt_process_stop(e->process, /* grace_ms */ 0);
}

static void exec_on_end(const struct rt_process_result *process_result, void *ctx)
{
	struct rt_exec *e = ctx;

	enum { READS_PER_PIPE = 32 }; /* a pipe holds 1 MiB at most */

	for (int i = 0; i < (e->keeps_last_output ? READS_PER_PIPE : 1); i++)
		(void)read_output(e);
	e->result.code = process_result->code;
	if (!process_result->started && e->output_len == 0)
		snprintf(e->result.output, sizeof e->result.output, "%s", process_result->reason);
	uv_close((uv_handle_t *)&e->output_poll, poll_on_close);
	uv_close((uv_handle_t *)&e->deadline_timer.uv, timer_on_close);
	if (e->on_done != NULL)
		e->on_done(&e->result, e->ctx);
}

static int start_exec(struct rt_exec *e, struct rt_container *c,
		      const struct rt_process_spec *command, int output_write_fd,
		      struct sw_error *err)
{
	static const struct rt_process_ops ops = {.on_end = exec_on_end};
	const struct rt_process_spec spec = {.argv = command->argv,
					     .env = command->env,
					     .user = command->user,
					     .cwd = command->cwd,
					     .stdin_fd = -1,
					     .stdout_fd = output_write_fd,
					     .stderr_fd = output_write_fd};

	return rt_process_start(c, &spec, &ops, e, &e->process, err);
}

int rt_exec_process(struct rt_container *c, const struct rt_process_spec *spec, uint64_t timeout_ms,
		    rt_exec_done_fn done, void *ctx, struct rt_exec **ret, struct sw_error *err)
{
	struct rt_exec *e = sw_new(struct rt_exec);
	int fds[2], rc;

	if (pipe2(fds, O_CLOEXEC) < 0) {
		free(e);
		return sw_fail_sys(err, errno, "can't create a pipe");
	}
	rc = start_exec(e, c, spec, fds[1], err);
	close(fds[1]);
	if (rc < 0) {
		close(fds[0]);
		free(e);
		return rc;
	}
	e->output_read_fd = fds[0];
	e->on_done = done;
	e->keeps_last_output = spec->keeps_last_output;
	e->ctx = ctx;
	fcntl(e->output_read_fd, F_SETFL, O_NONBLOCK);
	SW_ASSERT(uv_poll_init(c->rt->loop, &e->output_poll, e->output_read_fd) == 0);
	sw_timer_init(&e->deadline_timer, c->rt->loop, NULL, exec_on_deadline);
	e->n_open_handles = 2; /* `output_poll` and `deadline_timer` */
	uv_poll_start(&e->output_poll, UV_READABLE, exec_on_readable);
	sw_timer_set(&e->deadline_timer, timeout_ms);
	*ret = e;
	return 0;
}

int rt_exec(struct rt_container *c, char *const *argv, uint64_t timeout_ms, rt_exec_done_fn done,
	    void *ctx, struct rt_exec **ret, struct sw_error *err)
{
	return rt_exec_process(c, &(struct rt_process_spec){.argv = argv}, timeout_ms, done, ctx,
			       ret, err);
}

void rt_exec_cancel(struct rt_exec *e)
{
	e->on_done = NULL;
	rt_process_stop(e->process, /* grace_ms */ 0);
}
