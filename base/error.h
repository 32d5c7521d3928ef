/**
 * Error codes and messages. Each code has a row in SW_ERR_MAP, with its text, its gRPC status and
 * whether a retry can help.
 */
#pragma once

#include <stdbool.h>

/* Columns: code, number, text, gRPC status, whether a retry can help */
#define SW_ERR_MAP(X)                                              \
	X(SW_EINTERNAL, -1, "internal error", 13, false)           \
	X(SW_EINVAL, -2, "invalid argument", 3, false)             \
	X(SW_ENOTFOUND, -3, "not found", 5, false)                 \
	X(SW_EEXIST, -4, "already exists", 6, false)               \
	X(SW_ECONFLICT, -5, "version out of date", 10, true)       \
	X(SW_EPRECOND, -6, "not possible in this state", 9, false) \
	X(SW_ENOTLEADER, -7, "not the leader", 14, true)           \
	X(SW_EUNAVAIL, -8, "unavailable", 14, true)                \
	X(SW_ETIMEOUT, -9, "deadline exceeded", 4, true)           \
	X(SW_ECANCELED, -10, "canceled", 1, false)                 \
	X(SW_EDENIED, -11, "permission denied", 7, false)          \
	X(SW_EAUTH, -12, "not authenticated", 16, false)           \
	X(SW_ETOOBIG, -13, "too large", 8, false)                  \
	X(SW_EFULL, -14, "out of resources", 8, true)              \
	X(SW_ECORRUPT, -15, "data is damaged", 15, false)          \
	X(SW_EUNSUPP, -16, "not supported", 12, false)             \
	X(SW_EIO, -17, "input/output error", 14, true)             \
	X(SW_EUNKNOWN, -18, "outcome unknown", 2, true)            \
	X(SW_EREVOKED, -19, "removed from the cluster", 16, false)

enum sw_code {
	SW_OK = 0,
#define X(name, num, text, grpc, retry) name = num,
	SW_ERR_MAP(X)
#undef X
};

/**
 * The caller allocates this struct, usually on the stack. The called function fills it in on
 * failure, and leaves it untouched on success. `msg` is meant for people, and `code` for programs.
 */
struct sw_error {
	int code;      /* an enum sw_code, or 0 if there is no error */
	int sys_errno; /* the errno that caused the error, if any */
	char msg[488];
};

#define SW_MUST_CHECK __attribute__((warn_unused_result))

/** Sets `err` (which may be NULL) and returns `code`. */
int sw_fail(struct sw_error *err, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/**
 * Like sw_fail, but derives the code from `errnum` (an errno value), and appends the errno's
 * description to the message.
 */
int sw_fail_sys(struct sw_error *err, int errnum, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

/** Prefixes the message with the formatted text and a colon, and returns the error's code. */
int sw_wrap(struct sw_error *err, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

const char *sw_code_text(int code); /* such as "not found" */
const char *sw_code_name(int code); /* such as "SW_ENOTFOUND" */
int sw_code_to_grpc(int code);
int sw_code_from_grpc(int status);
bool sw_code_is_retryable(int code);
