/**
 * A bounded log on disk: a directory of numbered files, of which the oldest is deleted when a new
 * one begins. These calls block. One thread may append while others read.
 */
#pragma once

#include "base/buf.h"

struct log_files {
	const char *dir;
	size_t file_bytes;  /* a file is full at this size */
	unsigned max_files; /* how many are kept */
	uint64_t number;    /* of the file that is appended to; 0 until the first call */
	bool uses_reserve;  /* it goes on when the disk is nearly full */
};

/** Appends whole lines, or fails and writes nothing. */
int log_files_append(struct log_files *f, const char *lines, size_t n,
		     struct sw_error *err) SW_MUST_CHECK;

struct log_query {
	bool (*selects)(const void *arg, const char *line, size_t len);
	const void *arg;
	uint64_t position; /* where the next page begins; 0 before the first one */
	uint32_t tail;     /* if set, the first page begins with the last so many selected lines */
};

enum { LOG_PAGE_MAX_BYTES = 256 << 10 };

/** Adds a page to the empty `lines`, and advances the position. Returns whether more may follow. */
bool log_files_read_page(const char *dir, struct log_query *q, struct sw_buf *lines);
