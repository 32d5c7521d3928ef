/**
 * Time zones, parsed from TZif files (RFC 8536). Does no I/O; the caller reads the file.
 *
 * After the last transition in the file, its footer rule applies (EST5EDT,M3.2.0,M11.1.0). Only
 * this form of POSIX rule is supported, because tzdata uses no other.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

struct sw_zone;

enum { SW_ZONE_MAX_FILE = 64 * 1024, SW_ZONE_MAX_NAME = 64 };

/** Returns SW_ECORRUPT if the data is not a time zone file. */
int sw_zone_parse(const void *p, size_t n, struct sw_zone **ret,
		  struct sw_error *err) SW_MUST_CHECK;
void sw_zone_free(struct sw_zone *z);
/**
 * Returns the zone's offset in seconds east of UTC at the time `utc` (seconds since 1970). A NULL
 * `z` means UTC.
 */
int32_t sw_zone_offset(const struct sw_zone *z, int64_t utc);
/**
 * Converts a local date and time (given as if it were UTC) to UTC. A time that a clock change skips
 * becomes the moment of the change; one that occurs twice becomes its first occurrence.
 */
int64_t sw_zone_to_utc(const struct sw_zone *z, int64_t local);
/**
 * Whether the name is safe to append to a path: it has only letters, digits, + - _ and /, and no
 * "..".
 */
bool sw_zone_name_is_valid(const char *name);
