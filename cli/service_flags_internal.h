/** The functions that apply each service option to a spec. Internal to the service_*.c files. */
#pragma once

#include "base/mem.h"
#include "cli/service_flags.h"

/**
 * Creates the submessage `field` if it is NULL. `snake_name` is the type's name as it appears in
 * its init function, such as log_driver in pb__log_driver__init.
 */
#define ENSURE_MSG(field, Type, snake_name)              \
	do {                                             \
		if ((field) == NULL) {                   \
			(field) = sw_new(Type);          \
			pb__##snake_name##__init(field); \
		}                                        \
	} while (0)

/** Returns SW_EINVAL with a message such as: expected a number, not "abc". */
int flag_fail_expected(const char *expected, const char *value, struct sw_error *err);
/** Frees the strings of a repeated field and sets *n to 0. */
void flag_clear_strings(char **strings, size_t *n);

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

/* service_lists.c: lists. */

/** Compares capability names, ignoring case and the prefix CAP_. */
bool flag_same_cap(const char *existing, const char *value);

/*
 * The flag_add_ and flag_rm_ functions edit a list. The latter return SW_ENOTFOUND if no item
 * matches.
 */
#define X(name, arg, fn, help) \
	int flag_add_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err);
SERVICE_REPEATABLE(X)
#undef X
#define X(name, letter, update, arg, rm_arg, fn, help)                                  \
	int flag_add_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err); \
	int flag_rm_##fn(Pb__ServiceSpec *s, const char *value, struct sw_error *err);
SERVICE_LISTS(X)
#undef X
