/** The terminal that swarmctl runs in, and its standard streams. */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

/** Puts the terminal in raw mode until terminal_restore is called or the program exits. */
int terminal_set_raw(int fd, struct sw_error *err) SW_MUST_CHECK;
void terminal_restore(void);
/**
 * Writes to standard output or error without buffering. The call waits until everything is written,
 * even if `fd` is non-blocking. A broken pipe is not an error.
 */
int terminal_write(int fd, const void *p, size_t n, struct sw_error *err) SW_MUST_CHECK;
/** Gets the terminal's size. Returns false if `fd` is not a terminal. */
bool terminal_get_size(int fd, unsigned *ret_rows, unsigned *ret_columns);
/** Returns the terminal's width, or 0 if `fd` is no terminal or does not know its size. */
unsigned terminal_width(int fd);
/** Likewise for stdout or stderr, whose guards hide their descriptors. Other streams have none. */
unsigned terminal_width_of(const FILE *f);
/**
 * Reads a line from standard input. On a terminal, the function first prints the prompt and, if
 * `is_secret` is set, turns off echo. An empty line is an error. The error message is based on the
 * prompt: for "Enter passphrase", it is "no passphrase was given".
 */
int terminal_prompt(const char *prompt, bool is_secret, char **ret,
		    struct sw_error *err) SW_MUST_CHECK;
/**
 * Opens a pollable descriptor for reading from `fd`. Normally this is a duplicate of `fd`. If `fd`
 * can't be polled (a regular file, for example), the result is a pipe, and a thread copies the data
 * from `fd` into it.
 */
int terminal_open_pollable(int fd, int *ret_fd, struct sw_error *err) SW_MUST_CHECK;
