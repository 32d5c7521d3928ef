/**
 * A replacement for base/curl.h that answers every request from a fake image registry. The registry
 * serves the files in blobs/ by name or by digest. It accepts all uploads, and saves the body of
 * the last PUT in the file "pushed". Transcripts (test scripts; see lib/sandbox.h) control the
 * registry through the functions below.
 */
#pragma once

#include <stdbool.h>

/**
 * Overrides the default reply. `args` is "COUNT SUBSTRING REPLY". The override applies to the next
 * COUNT requests whose "METHOD URL" contains SUBSTRING. REPLY is an HTTP status followed by any
 * number of items, separated by "|", as in "429|Retry-After: 100|=busy". Each item is one of:
 *
 *     NAME: VALUE    a header
 *     =TEXT          a body with this text
 *     @BLOB          a body read from the file blobs/BLOB
 *     !MESSAGE       a transport error
 */
void fake_curl_set_reply(char *args);
/** Selects what is printed for each request: "off", "urls" or "headers". */
void fake_curl_set_trace_level(char *level);
/**
 * Returns whether tracing is on, that is, whether requests are printed. Tracing must be off while
 * several threads make requests.
 */
bool fake_curl_is_tracing(void);
