/* A relay does non-blocking I/O on a pipe, terminal or socket, with flow control. */
#include "base/relay.h"

#include "base/mem.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/*
 * The maximum size of the write queue. The queue grows this large only if the relay's owner keeps
 * writing after relay_write has returned false.
 */
enum { WRITE_QUEUE_MAX = 64 << 20 };

static void update_poll(struct relay *r);

static size_t pending_bytes(const struct relay *r)
{
	return r->write_queue.len - r->write_offset;
}

/* Offers the buffered input to the owner. If the owner refuses it, reading pauses. */
static void offer_input(struct relay *r)
{
	r->paused = r->chunk_len > 0 && !r->ops->on_data(r, r->chunk, r->chunk_len);
	if (!r->paused)
		r->chunk_len = 0;
}

static void read_input(struct relay *r)
{
	ssize_t n = read(r->fd, r->chunk, sizeof r->chunk);

	if (n < 0 && (errno == EINTR || errno == EAGAIN))
		return;
	if (n > 0) {
		r->chunk_len = (size_t)n;
		offer_input(r);
		return;
	}
	r->at_eof = true;
	/* Reading a terminal whose other side is closed fails with EIO: treat that as EOF. */
	r->ops->on_eof(r, n < 0 && errno != EIO ? errno : 0);
}

static void shut_down_output(struct relay *r)
{
	if (shutdown(r->fd, SHUT_WR) != 0 && errno == ENOTSOCK)
		relay_close(r);
}

static void write_output(struct relay *r)
{
	while (pending_bytes(r) > 0) {
		ssize_t n = write(r->fd, sw_buf_str(&r->write_queue) + r->write_offset,
				  pending_bytes(r));

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && errno == EAGAIN)
			return;
		/* After a write error, the rest of the queue is dropped. */
		r->write_offset = n < 0 ? r->write_queue.len : r->write_offset + (size_t)n;
	}
	sw_buf_reset(&r->write_queue);
	r->write_offset = 0;
	if (r->writing_ended)
		shut_down_output(r);
	if (!r->closing && r->ops->on_drained != NULL)
		r->ops->on_drained(r);
}

static void relay_on_poll(uv_poll_t *h, int status, int events)
{
	struct relay *r = container_of(h, struct relay, poll);

	if (status < 0) /* let read and write discover the error */
		events = UV_READABLE | UV_WRITABLE;
	if ((events & UV_WRITABLE) != 0 && pending_bytes(r) > 0)
		write_output(r);
	if (r->closing)
		return;
	if ((events & UV_READABLE) != 0 && r->should_read && !r->at_eof && !r->paused)
		read_input(r);
	update_poll(r);
}

static void update_poll(struct relay *r)
{
	int events = (r->should_read && !r->at_eof && !r->paused ? UV_READABLE : 0) |
		     (pending_bytes(r) > 0 ? UV_WRITABLE : 0);

	if (r->closing)
		return;
	if (events != 0)
		uv_poll_start(&r->poll, events, relay_on_poll);
	else
		uv_poll_stop(&r->poll);
}

int relay_open(struct relay *r, uv_loop_t *loop, int fd, bool should_read,
	       const struct relay_ops *ops, struct sw_error *err)
{
	int rc;

	*r = (struct relay){.fd = -1,
			    .ops = ops,
			    .should_read = should_read,
			    .write_queue = SW_BUF_INIT(WRITE_QUEUE_MAX)};
	rc = uv_poll_init(loop, &r->poll, fd);
	if (rc != 0)
		return sw_fail(err, SW_EUNSUPP, "file descriptor %d can't be polled: %s", fd,
			       uv_strerror(rc));
	r->fd = fd;
	update_poll(r);
	return 0;
}

bool relay_is_open(const struct relay *r)
{
	return r->fd >= 0 && !r->closing;
}

bool relay_reading_has_ended(const struct relay *r)
{
	return r->fd < 0 || r->closing || r->at_eof || !r->should_read;
}

bool relay_is_drained(const struct relay *r)
{
	return pending_bytes(r) == 0;
}

void relay_resume(struct relay *r)
{
	if (!relay_is_open(r) || !r->paused)
		return;
	offer_input(r);
	update_poll(r);
}

bool relay_write(struct relay *r, const void *p, size_t n)
{
	size_t offset = 0;

	if (!relay_is_open(r) || r->writing_ended)
		return true;
	while (pending_bytes(r) == 0 && offset < n) {
		ssize_t written = write(r->fd, (const char *)p + offset, n - offset);

		if (written < 0 && errno == EINTR)
			continue;
		if (written < 0 && errno != EAGAIN)
			return true;
		if (written < 0)
			break;
		offset += (size_t)written;
	}
	if (offset == n || !sw_buf_add(&r->write_queue, (const char *)p + offset, n - offset))
		return true;
	update_poll(r);
	return false;
}

void relay_end_writing(struct relay *r)
{
	if (!relay_is_open(r) || r->writing_ended)
		return;
	r->writing_ended = true;
	if (pending_bytes(r) == 0)
		shut_down_output(r);
}

static void relay_on_close(uv_handle_t *h)
{
	struct relay *r = container_of((uv_poll_t *)h, struct relay, poll);

	sw_close_fd(&r->fd);
	sw_buf_fini(&r->write_queue);
	if (r->ops->on_closed != NULL)
		r->ops->on_closed(r);
}

void relay_close(struct relay *r)
{
	if (!relay_is_open(r))
		return;
	r->closing = true;
	uv_close((uv_handle_t *)&r->poll, relay_on_close);
}
