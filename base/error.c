#include "base/error.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct code_info {
	int code;
	const char *name;
	const char *text;
	int grpc_status;
	bool retryable;
};

static const struct code_info code_table[] = {
#define X(name, num, text, grpc, retry) {num, #name, text, grpc, retry},
	SW_ERR_MAP(X)
#undef X
};

static const struct code_info *find_code(int code)
{
	size_t i = (size_t)-code - 1;

	if (code >= 0 || i >= sizeof code_table / sizeof *code_table)
		return NULL;
	return &code_table[i];
}

static int code_from_errno(int errnum)
{
	switch (errnum) {
	case ENOENT:
	case ESRCH:
		return SW_ENOTFOUND;
	case EEXIST:
		return SW_EEXIST;
	case EACCES:
	case EPERM:
		return SW_EDENIED;
	case ENOSPC:
	case EDQUOT:
	case EMFILE:
	case ENFILE:
		return SW_EFULL;
	case ETIMEDOUT:
		return SW_ETIMEOUT;
	case ECONNREFUSED:
	case ECONNRESET:
	case EPIPE:
	case EHOSTUNREACH:
	case ENETUNREACH:
		return SW_EUNAVAIL;
	case ECANCELED:
		return SW_ECANCELED;
	case EINVAL:
		return SW_EINVAL;
	default:
		return SW_EIO;
	}
}

int sw_fail(struct sw_error *err, int code, const char *fmt, ...)
{
	va_list ap;

	if (err == NULL)
		return code;
	err->code = code;
	err->sys_errno = 0;
	va_start(ap, fmt);
	vsnprintf(err->msg, sizeof err->msg, fmt, ap);
	va_end(ap);
	return code;
}

int sw_fail_sys(struct sw_error *err, int errnum, const char *fmt, ...)
{
	int code = code_from_errno(errnum);
	va_list ap;
	size_t prefix_len;

	if (err == NULL)
		return code;
	err->code = code;
	err->sys_errno = errnum;
	va_start(ap, fmt);
	vsnprintf(err->msg, sizeof err->msg, fmt, ap);
	va_end(ap);
	prefix_len = strlen(err->msg);
	snprintf(err->msg + prefix_len, sizeof err->msg - prefix_len, ": %s", strerror(errnum));
	return code;
}

int sw_wrap(struct sw_error *err, const char *fmt, ...)
{
	char cause[sizeof err->msg];
	va_list ap;
	size_t prefix_len;

	if (err == NULL)
		return SW_EINTERNAL;
	memcpy(cause, err->msg, sizeof cause);
	va_start(ap, fmt);
	vsnprintf(err->msg, sizeof err->msg, fmt, ap);
	va_end(ap);
	prefix_len = strlen(err->msg);
	snprintf(err->msg + prefix_len, sizeof err->msg - prefix_len, ": %s", cause);
	return err->code;
}

const char *sw_code_text(int code)
{
	const struct code_info *info = find_code(code);

	return info != NULL ? info->text : code == 0 ? "ok" : "unknown error";
}

const char *sw_code_name(int code)
{
	const struct code_info *info = find_code(code);

	return info != NULL ? info->name : code == 0 ? "SW_OK" : "SW_E?";
}

int sw_code_to_grpc(int code)
{
	const struct code_info *info = find_code(code);

	return info != NULL ? info->grpc_status : code == 0 ? 0 : 2; /* 2 is UNKNOWN */
}

int sw_code_from_grpc(int status)
{
	/*
	 * A gRPC status normally maps to the first row of the table that has that status.
	 * RESOURCE_EXHAUSTED and UNAVAILABLE appear in several rows, so their codes are chosen
	 * explicitly.
	 */
	switch (status) {
	case 0:
		return SW_OK;
	case 8: /* RESOURCE_EXHAUSTED */
		return SW_ETOOBIG;
	case 14: /* UNAVAILABLE */
		return SW_EUNAVAIL;
	}
	for (size_t i = 0; i < sizeof code_table / sizeof *code_table; i++)
		if (code_table[i].grpc_status == status)
			return code_table[i].code;
	return SW_EUNKNOWN;
}

bool sw_code_is_retryable(int code)
{
	const struct code_info *info = find_code(code);

	return info != NULL && info->retryable;
}
