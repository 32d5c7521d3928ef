/** Finds the keys with which a user leaves a container's terminal. Nothing here does I/O. */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

enum { DETACH_KEYS_MAX = 16 };

struct detach_keys {
	char keys[DETACH_KEYS_MAX];
	size_t n_keys; /* 0 without a terminal */
	size_t n_held; /* the input so far ends with this many of the keys */
};

/** `text` is a list such as "ctrl-a,x". If it is empty, the keys are Ctrl-P and Ctrl-Q. */
int detach_keys_parse(const char *text, bool has_terminal, struct detach_keys *ret,
		      struct sw_error *err) SW_MUST_CHECK;
/**
 * Copies the input to `out`, which needs room for n + DETACH_KEYS_MAX bytes, but holds back what may
 * be the start of the keys. Returns true if it has found them all.
 */
bool detach_keys_scan(struct detach_keys *d, const char *input, size_t n, char *out, size_t *ret_n);
