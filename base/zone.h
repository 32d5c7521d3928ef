/**
 * Time zones, parsed from TZif files (RFC 8536). Does no I/O; the caller reads the file.
 *
 * The file lists the zone's clock changes. For times after the last one, the offset comes from the
 * POSIX TZ string in the file's footer, such as "EST5EDT,M3.2.0,M11.1.0". The dates in that string
 * must be written as in this example: "M", followed by the month, week and weekday. The tz database
 * uses no other form.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

struct sw_zone;

enum { SW_ZONE_MAX_FILE_BYTES = 64 * 1024, SW_ZONE_MAX_NAME_LEN = 64 };

/** Returns SW_ECORRUPT if the data is not a time zone file. */
int sw_zone_parse(const void *data, size_t size, struct sw_zone **ret,
		  struct sw_error *err) SW_MUST_CHECK;
void sw_zone_free(struct sw_zone *z);
/**
 * Returns the zone's offset, in seconds east of UTC, at the time `utc_s` (seconds since 1970). A
 * NULL `z` means UTC.
 */
int32_t sw_zone_offset(const struct sw_zone *z, int64_t utc_s);
/**
 * Converts a local time to UTC. `local_s` counts seconds since 1970 on the local clock. If a clock
 * change skips that time, the result is the moment of the change. If the time occurs twice, the
 * result is the first occurrence.
 */
int64_t sw_zone_to_utc(const struct sw_zone *z, int64_t local_s);
/**
 * Whether the name is safe to use in a file path: it starts with a letter, and contains only
 * characters from [A-Za-z0-9+_/-].
 */
bool sw_zone_name_is_valid(const char *name);
