/*
 * Connects a program's standard input, output and error to an RPC stream. Each of the three has a
 * `struct relay`, which does the non-blocking reads and writes.
 */
#include "agent/call/stdio.h"

#include "base/mem.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static bool file_on_data(struct relay *r, const void *p, size_t n)
{
	const struct stdio_file *f = container_of(r, struct stdio_file, relay);

	return f->owner->ops->on_data(f->owner, (enum stdio_channel)(f - f->owner->files), p, n);
}

static void file_on_eof(struct relay *r, int errnum)
{
	struct stdio *io = container_of(r, struct stdio_file, relay)->owner;

	(void)errnum;
	io->ops->on_eof(io);
}

static void file_on_drained(struct relay *r)
{
	const struct stdio *io = container_of(r, struct stdio_file, relay)->owner;

	if (io->call->stream != NULL)
		rpc_stream_set_paused(io->call->stream, false);
}

static void file_on_closed(struct relay *r)
{
	struct stdio_file *f = container_of(r, struct stdio_file, relay);

	f->is_open = false;
	sw_refcount_release(&f->owner->call->refcount);
}

void stdio_open(struct stdio *io, enum stdio_channel channel, int owned_fd)
{
	static const struct relay_ops ops = {file_on_data, file_on_eof, file_on_drained,
					     file_on_closed};
	struct stdio_file *f = &io->files[channel];
	struct sw_error err;

	(void)fcntl(owned_fd, F_SETFL, O_NONBLOCK);
	if (relay_open(&f->relay, io->call->env->loop, owned_fd,
		       /* should_read */ channel != STDIO_IN, &ops, &err) != 0) {
		close(owned_fd);
		return;
	}
	f->owner = io;
	f->is_open = true;
	sw_refcount_acquire(&io->call->refcount);
}

int stdio_make_pipes(struct stdio_pipes *p, const bool needs_pipe[STDIO_N_CHANNELS],
		     struct sw_error *err)
{
	for (int i = 0; i < STDIO_N_CHANNELS; i++)
		p->child[i] = p->parent[i] = -1;
	for (int i = 0; i < STDIO_N_CHANNELS; i++) {
		int fds[2];

		if (!needs_pipe[i])
			continue;
		if (pipe2(fds, O_CLOEXEC) != 0)
			return sw_fail_sys(err, errno, "can't create a pipe");
		p->child[i] = fds[i == STDIO_IN ? 0 : 1];
		p->parent[i] = fds[i == STDIO_IN ? 1 : 0];
	}
	return 0;
}

void stdio_adopt_pipes(struct stdio *io, struct stdio_pipes *p, bool program_started)
{
	for (int i = 0; i < STDIO_N_CHANNELS; i++) {
		sw_close_fd(&p->child[i]);
		if (program_started && p->parent[i] >= 0)
			stdio_open(io, (enum stdio_channel)i, take_fd(&p->parent[i]));
		else
			sw_close_fd(&p->parent[i]);
	}
}

void stdio_write(struct stdio *io, enum stdio_channel channel, const void *p, size_t n)
{
	if (io->files[channel].is_open && !relay_write(&io->files[channel].relay, p, n))
		rpc_stream_set_paused(io->call->stream, true);
}

void stdio_end_input(struct stdio *io)
{
	if (io->files[STDIO_IN].is_open)
		relay_end_writing(&io->files[STDIO_IN].relay);
}

void stdio_resume(struct stdio *io)
{
	for (int i = STDIO_OUT; i < STDIO_N_CHANNELS; i++)
		if (io->files[i].is_open)
			relay_resume(&io->files[i].relay);
}

bool stdio_output_has_ended(const struct stdio *io)
{
	for (int i = STDIO_OUT; i < STDIO_N_CHANNELS; i++)
		if (io->files[i].is_open && !relay_reading_has_ended(&io->files[i].relay))
			return false;
	return true;
}

void stdio_close(struct stdio *io)
{
	for (int i = 0; i < STDIO_N_CHANNELS; i++)
		if (io->files[i].is_open)
			relay_close(&io->files[i].relay);
}
