/**
 * Applies `--filter key=value` to the rows of a list, which are JSON objects. A row must match
 * every key. If a key is given several times, one matching value is enough, except for labels,
 * which must all match.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>

/**
 * Whether a row matches the filters. A key is a field of the row, compared without regard to case
 * or dashes ("desired-state"); "label" and "node.label" search the row's LabelMap member for KEY or
 * KEY=VALUE. Text matches by prefix.
 */
bool filter_match(const json_t *row, const char *const *filters, size_t n);
/** Whether rows like this one have the filter's key. */
bool filter_key_is_known(const json_t *row, const char *filter);
/**
 * The keys of rows like this one, as the user types them: "id, name, desired-state". The caller
 * frees.
 */
char *filter_keys(const json_t *row);
