/** Reads the access log's files for a request. This blocks. */
#pragma once

#include "base/log_files.h"
#include "proto/routing.pb-c.h"

/** Fills in the page's `lines`, `next` and `has_more`. It uses the first cursor, if there is one. */
void log_files_read(const char *dir, const Pb__HttpLogRequest *request, Pb__HttpLogPage *page);
