/**
 * Replaces base/curl.h with a fake image registry, for sandbox transcripts (lib/sandbox.h). The
 * registry serves the files in blobs/ by name or by digest. It accepts all uploads, and saves the
 * body of the last PUT in the file "pushed". The functions below are transcript commands.
 */
#pragma once

#include <stdbool.h>

/**
 * `args` is "COUNT SUBSTRING STATUS|ITEM|…". It sets the reply to the next COUNT requests whose
 * "METHOD URL" contains SUBSTRING. An item is a header, "=TEXT" or "@BLOB" for the body, or
 * "!MESSAGE" for a transport error.
 */
void fake_curl_set_reply(char *args);
/** Selects what is printed for each request: "off", "urls" or "headers". */
void fake_curl_trace(char *level);
/**
 * Returns whether requests are printed. Tracing must be off while several threads make requests.
 */
bool fake_curl_is_tracing(void);
