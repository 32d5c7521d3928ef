/**
 * Loads libcurl on first use. If loaded at startup, libcurl and its dependencies (for
 * LDAP, Kerberos, RTMP and SSH) would take up a fifth of an idle agent's memory.
 */
#pragma once

#include "base/error.h"

#include <curl/curl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>

#define CURL_FUNCTIONS(X) \
	X(easy_cleanup)   \
	X(easy_escape)    \
	X(easy_getinfo)   \
	X(easy_init)      \
	X(easy_perform)   \
	X(easy_reset)     \
	X(easy_setopt)    \
	X(easy_strerror)  \
	X(free)           \
	X(getdate)        \
	X(global_init)    \
	X(slist_append)   \
	X(slist_free_all) \
	X(url)            \
	X(url_cleanup)    \
	X(url_get)        \
	X(url_set)

/** Pointers to libcurl's functions, named without the curl_ prefix. */
struct curl_lib {
#define X(name) __typeof__(curl_##name) *name;
	CURL_FUNCTIONS(X)
#undef X
};

/**
 * Loads libcurl if necessary, and creates an easy handle, which the caller frees with
 * (*ret_lib)->easy_cleanup. This function is thread-safe. It fails if libcurl is not installed.
 */
int sw_curl_open(const struct curl_lib **ret_lib, CURL **ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Resets the handle and sets the options that all requests share: HTTP and HTTPS only, a limit on
 * redirects, and timeouts. The request is aborted if *cancel becomes true; `cancel` may be NULL.
 * libcurl writes the reason for a failure to `error_buffer`. Both `error_buffer` and `cancel` must
 * stay valid until the request has ended.
 */
void sw_curl_prepare(const struct curl_lib *lib, CURL *handle, const char *url,
		     char error_buffer[CURL_ERROR_SIZE], const atomic_bool *cancel);

/**
 * Whether a request that ended with `result` and `message` may work later (base/outside.h). A name
 * that does not resolve is usually a typing error, or a network that is cut off on purpose.
 */
static inline bool sw_curl_is_outage(CURLcode result, const char *message)
{
	bool is_refused_by_proxy = strstr(message, "tunnel failed, response 4") != NULL;
	bool is_cut_off = strstr(message, "SYSCALL") != NULL || strstr(message, "reset") != NULL ||
			  strstr(message, "unexpected eof") != NULL;

	switch (result) {
	case CURLE_COULDNT_CONNECT:
	case CURLE_OPERATION_TIMEDOUT:
	case CURLE_GOT_NOTHING:
	case CURLE_PARTIAL_FILE:
	case CURLE_SEND_ERROR:
	case CURLE_RECV_ERROR:
	case CURLE_HTTP2:
	case CURLE_HTTP2_STREAM:
		return !is_refused_by_proxy;
	case CURLE_SSL_CONNECT_ERROR:
		return is_cut_off;
	default:
		return false;
	}
}
