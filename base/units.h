/**
 * Parsers for the values in stack files and command-line options: durations, sizes, numbers,
 * booleans and shell words. The parsers return false if the text is invalid.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum unit_duration_status {
	UNIT_DURATION_OK,
	UNIT_DURATION_INVALID,
	UNIT_DURATION_MISSING_UNIT,
	UNIT_DURATION_UNKNOWN_UNIT,
};

/** Parses a duration in Go's syntax ("1h30m", "1.5s", "500ms", "0") into nanoseconds. */
bool unit_parse_duration(const char *s, int64_t *ret_ns);
/** Does the same as unit_parse_duration, but also says what is wrong with an invalid duration. */
enum unit_duration_status unit_parse_duration_with_status(const char *s, int64_t *ret_ns);
/**
 * Parses a duration that is not negative, and may begin with weeks and days ("1w", "1.5d", "2d3h"),
 * into milliseconds.
 */
bool unit_parse_age(const char *s, int64_t *ret_ms);
/** Formats a duration as Go does: "1m30s", "1.5ms", "0s". */
void unit_format_duration(int64_t ns, char out[40]);
/** Converts `ns` to whole milliseconds. A positive duration is never rounded down to 0. */
uint64_t unit_ns_to_ms(int64_t ns);
/**
 * Parses a size such as "50M", "1.5 GiB" or "1024". Units are powers of `base` (1024 for memory,
 * 1000 for disks).
 */
bool unit_parse_bytes(const char *s, unsigned base, int64_t *ret);
/**
 * Converts a number of CPUs, such as "0.5", to billionths of a CPU, without rounding. Returns false
 * if the number has more than 9 decimal places.
 */
bool unit_parse_nano_cpus(const char *s, int64_t *ret);
/** Parses "true", "false" and their YAML 1.1 synonyms (y, yes, on; n, no, off). Ignores case. */
bool unit_parse_bool(const char *s, bool *ret);
/** Parses an integer in YAML's notation: 12, -3, 0x1f, 0o17, 017, 0b11, 1_000. */
bool unit_parse_int(const char *s, int64_t *ret);
/** Parses a number such as 1.5 or 2e-3, or any integer that unit_parse_int accepts. */
bool unit_parse_float(const char *s, double *ret);
/**
 * Parses the number in `s`, and writes it to `out` in Docker's format: "1.50" becomes "1.5", "0x10"
 * becomes "16", and "1e3" becomes "1000". Returns false if `s` is not a number.
 */
bool unit_normalize_number(const char *s, char out[64]);
/**
 * Splits `s` into a NULL-terminated vector of shell words, without expansion. Returns NULL if a
 * quote is left open. The caller frees the vector with sw_strv_free. Quoting follows Docker: a
 * backslash escapes the next character (except inside single quotes), and a '#' at the start of a
 * word begins a comment that runs to the end of the line.
 */
char **split_shell_words(const char *s);
/** Returns the text as one word of a shell, in quotes only if it needs them. The caller frees it. */
char *quote_shell_word(const char *word);
/** As Compose does it: "#" starts no comment, \n and \t are escapes, and $(…) stays in one word. */
char **split_compose_words(const char *s);
/** Returns the edit distance between two words, for "did you mean" suggestions. */
unsigned edit_distance(const char *a, const char *b);
