/*
 * Some tests read their cases from a directory outside the repository. These tests are skipped if
 * the cases are missing.
 */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

/* Skips the test. Frees `owned_path` first, because skip() does not return. */
static inline void skip_for_missing_path(char *owned_path)
{
	printf("skipped: %s is missing\n", owned_path);
	free(owned_path);
	skip();
}
