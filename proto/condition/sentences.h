/** Puts numbers and status messages into the sentences of a Problem. */
#pragma once

#include "proto/overview.pb-c.h"

enum { TEXT_BYTES_MAX = 400 }; /* the longest sentence, message or image name */

struct number_text {
	char text[32];
};
/** Formats a number with thousands separators, as in "12,345". */
struct number_text format_number(uint64_t n);
/** Returns a phrase such as "1 of 3 tasks is" or "2 of 3 tasks are". The caller frees it. */
char *format_count_with_verb(uint64_t count, uint64_t total, const char *noun);

/** Adds a detail, unless it is empty. */
__attribute__((format(printf, 2, 3))) void problem_add_detail(Pb__Problem *problem,
							      const char *format, ...);
/** Adds a status message as a detail, with a capital letter and a final period. */
void problem_add_sentence(Pb__Problem *problem, const char *message);
