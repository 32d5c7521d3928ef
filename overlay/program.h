/**
 * Runs a program to completion in the calling thread's namespaces. Use it only on helper threads.
 */
#pragma once

#include "base/error.h"

/**
 * `input` becomes the program's standard input. Unless `ret_output` is NULL, it receives the
 * output, which the caller frees. If the program fails, the error quotes its standard error. A
 * program that takes more than ten seconds is killed.
 */
int program_run(char *const *argv, const char *input, char **ret_output,
		struct sw_error *err) SW_MUST_CHECK;
