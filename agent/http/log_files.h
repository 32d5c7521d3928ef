/**
 * The access log on disk: a directory of numbered files, of which the oldest is deleted when a new
 * one begins. These calls block. One thread may append while others read.
 */
#pragma once

#include "base/error.h"
#include "proto/routing.pb-c.h"

struct log_files {
	const char *dir;
	size_t file_bytes;  /* a file is full at this size */
	unsigned max_files; /* how many are kept */
	uint64_t number;    /* of the file that is appended to; 0 until the first call */
};

/** Appends whole lines. Fails, and writes nothing, if the disk is nearly full. */
int log_files_append(struct log_files *f, const char *lines, size_t n,
		     struct sw_error *err) SW_MUST_CHECK;
/** Fills in the page's `lines`, `next` and `has_more`. It uses the first cursor, if there is one. */
void log_files_read(const char *dir, const Pb__HttpLogRequest *request, Pb__HttpLogPage *page);
