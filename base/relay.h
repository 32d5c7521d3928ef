/**
 * A relay reads from and writes to a file, which may be a pipe, a terminal or a socket. The relay
 * runs on an event loop, and has bounded buffers and flow control in both directions.
 *
 * A relay is embedded in its owner's struct. Do not free that struct before on_closed is called.
 */
#pragma once

#include "base/buf.h"

#include <uv.h>

enum { RELAY_CHUNK_SIZE = 32 * 1024 };

struct relay;

struct relay_ops {
	/**
	 * Receives the bytes that were read. If this callback returns false, the same bytes are
	 * offered again after relay_resume.
	 */
	bool (*on_data)(struct relay *r, const void *p, size_t n);
	/**
	 * Called once, when there is nothing more to read. `sys_errno` is the read error, or 0 at
	 * the end of the file.
	 */
	void (*on_eof)(struct relay *r, int sys_errno);
	/** Called when all queued data has been written. */
	void (*on_drained)(struct relay *r);
	/** Called when the file has been closed. No callback follows this one. */
	void (*on_closed)(struct relay *r);
};

struct relay {
	uv_poll_t poll;
	int fd; /* owned by the relay; -1 unless the relay is open */
	const struct relay_ops *ops;
	bool should_read; /* false if the relay only writes */
	bool at_eof;
	bool paused; /* on_data has refused `chunk`, so reading waits for relay_resume */
	bool closing;
	bool writing_ended; /* relay_end_writing was called */
	size_t chunk_len;   /* bytes of `chunk` that on_data has not accepted yet */
	struct sw_buf write_queue;
	size_t write_offset;          /* bytes of `write_queue` already written */
	char chunk[RELAY_CHUNK_SIZE]; /* the read buffer */
};

/**
 * Takes ownership of `fd`, which must be pollable and must not block on writes. If `should_read` is
 * false, the relay only writes. Returns SW_EUNSUPP if the fd can't be polled (a regular file, for
 * example), in which case the caller still owns it.
 */
int relay_open(struct relay *r, uv_loop_t *loop, int fd, bool should_read,
	       const struct relay_ops *ops, struct sw_error *err) SW_MUST_CHECK;
bool relay_is_open(const struct relay *r);
/** Returns true if the relay has reached EOF, is closed, or only writes. */
bool relay_reading_has_ended(const struct relay *r);
/** Whether the write queue is empty. */
bool relay_is_drained(const struct relay *r);
/** Resumes reading after on_data returned false. */
void relay_resume(struct relay *r);
/**
 * Writes the data, or queues it. Returns false if data had to be queued; in that case, wait for
 * on_drained before writing more. The data is dropped if the other end is closed.
 */
bool relay_write(struct relay *r, const void *p, size_t n);
/**
 * Shuts down the writing side once everything queued has been written. Only sockets support this;
 * any other file is closed completely.
 */
void relay_end_writing(struct relay *r);
/**
 * Closes the file and later calls on_closed. Queued data is lost. Does nothing if the file is
 * already closed.
 */
void relay_close(struct relay *r);
