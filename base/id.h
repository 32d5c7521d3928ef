/**
 * Object IDs are 64 random bits, written as 13 base-36 digits (zero-padded, lowercase).
 *
 * The ID 0 means "no object". One manager generates an object's ID, and the others read it from the
 * replicated log. With a million objects of one kind, the chance of a collision is 3 in 10^8. If
 * two IDs do collide, the second object can't be created.
 */
#pragma once

#include "base/rand.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { SW_ID_LEN = 13, SW_ID_SIZE = SW_ID_LEN + 1 };

struct sw_id_text {
	char text[SW_ID_SIZE];
};

uint64_t sw_id_new(struct sw_rand *r); /* never 0 */
/**
 * Formats an ID. The text is returned by value, so it can be used in an argument list:
 * sw_id_format(task->id).text
 */
struct sw_id_text sw_id_format(uint64_t id);
/** Parses a complete ID, not a prefix. Refuses the ID 0. */
bool sw_id_parse(const char *s, uint64_t *ret_id);
/** Parses a prefix of 1 to 13 digits. The IDs that match it are in the range [*ret_lo, *ret_hi]. */
bool sw_id_parse_prefix(const char *s, uint64_t *ret_lo, uint64_t *ret_hi);
