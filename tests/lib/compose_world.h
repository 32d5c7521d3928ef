/**
 * An in-memory folder /w with stack files and the files that they name, and the shell's variables.
 * Both are lists of alternating names and texts, terminated by NULL.
 */
#pragma once

#include "cli/compose/compose.h"

struct world {
	const char *const *files, *const *shell;
	const char *const *profiles; /* values of --profile; NULL-terminated */
};

/** Loads the named files, or the default ones if both are NULL. The stack is named "s". */
int world_load(const struct world *w, const char *first, const char *second,
	       struct compose_result *ret);
/** Loads the single file a.yml, which must be accepted. */
void world_load_text(const char *text, struct compose_result *ret);
/** Loads a.yml, which must be refused with a message that begins with `message`. */
void world_expect_refused(const struct world *w, const char *message);
void world_expect_text_refused(const char *text, const char *message);

/** The spec of service s_KEY, which must exist. */
const Pb__ServiceSpec *world_service(const struct compose_result *r, const char *key);
const Pb__ContainerSpec *world_container(const struct compose_result *r, const char *key);
/** `want` is a comma-separated list. */
void world_assert_list(char *const *actual, size_t n, const char *want);
