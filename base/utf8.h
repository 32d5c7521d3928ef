/**
 * Checks that text is valid UTF-8 before it is put into JSON. Our JSON library, Jansson, returns
 * NULL when asked to make a string from invalid text. The string would then be silently omitted
 * from its array or object.
 *
 * A failed check returns SW_EINVAL. The messages never quote a value, because it may be a secret.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

/** Checks one string. The error message is `description` followed by "is not valid UTF-8". */
int sw_utf8_check(const char *text, const char *description, struct sw_error *err) SW_MUST_CHECK;
/**
 * Checks `n` arguments. `description` names the whole list, such as "the command". The error
 * message includes that description and the position of the invalid argument, counting from 1.
 */
int sw_utf8_check_args(char *const *args, size_t n, const char *description,
		       struct sw_error *err) SW_MUST_CHECK;
/**
 * Checks an environment variable, "NAME=VALUE". The error message includes NAME, unless NAME
 * itself is not valid UTF-8.
 */
int sw_utf8_check_variable(const char *env_entry, struct sw_error *err) SW_MUST_CHECK;

/**
 * Returns the first character of a text that is not empty, and its length in bytes. A byte that
 * begins no valid character stands for itself, with the length 1.
 */
uint32_t sw_utf8_first(const char *text, size_t *ret_len);
