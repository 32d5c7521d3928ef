/** One function per service flag, each changing a spec. Internal to the service_*.c files. */
#pragma once

#include "base/mem.h"
#include "cli/service_flags.h"

/**
 * Creates the submessage `field` if it is NULL. `lower` is the type's name in lower case, as in
 * pb__log_driver__init.
 */
#define ENSURE(field, Type, lower)                  \
	do {                                        \
		if ((field) == NULL) {              \
			(field) = sw_new(Type);     \
			pb__##lower##__init(field); \
		}                                   \
	} while (0)

/** Reports an invalid value: "expected WHAT, not VALUE". */
int flag_expected(const char *what, const char *value, struct sw_error *err);
void flag_clear_texts(char **texts, size_t *n);

/* service_values.c: single values and switches. */
#define X(name, arg, fn, help) \
	int flag_set_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err);
SERVICE_VALUES(X)
#undef X
#define X(name, letter, arg, fn, help) \
	int flag_set_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err);
SERVICE_SHORT_OPTIONS(X)
#undef X
#define X(name, letter, fn, help) void flag_switch_##fn(Pb__ServiceSpec *s, bool on);
SERVICE_SWITCHES(X)
#undef X

/* service_lists.c */
bool flag_same_cap(const char *existing, const char *given);

/* These add to and remove from lists. They return SW_ENOTFOUND if there is nothing to remove. */
#define X(name, arg, fn, help) \
	int flag_add_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err);
SERVICE_ADDITIONS(X)
#undef X
#define X(name, letter, update, arg, rm, fn, help)                                      \
	int flag_add_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err); \
	int flag_rm_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err);
SERVICE_LISTS(X)
#undef X
