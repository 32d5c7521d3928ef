/*
 * Encodes and parses the grpc-message and grpc-timeout headers, and maps HTTP statuses and HTTP/2
 * error codes to our own error codes.
 */
#include "base/mem.h"
#include "base/percent.h"
#include "base/str.h"
#include "proto/rpc/internal.h"

#include <inttypes.h>
#include <stdio.h>

/* A space is escaped too, because HTTP/2 forbids one at either end of a header's value. */
static bool is_plain_in_message(unsigned char byte)
{
	return byte > ' ' && byte <= '~' && byte != '%';
}

char *grpc_message_encode(const char *msg)
{
	return sw_percent_encode(msg, is_plain_in_message);
}

/*
 * Decodes grpc-message. Invalid escapes are kept as they are, because the gRPC specification
 * forbids dropping the message.
 */
char *grpc_message_decode(const char *p, size_t n)
{
	char *out = sw_strndup(p, n);

	sw_percent_decode(out);
	return out;
}

static const struct {
	const char *name;
	int code;
} error_codes[] = {
#define X(name, num, text, grpc, retry) {#name, num},
	SW_ERR_MAP(X)
#undef X
};

int error_code_by_name(const char *name, size_t n)
{
	for (size_t i = 0; i < SW_COUNT(error_codes); i++)
		if (strlen(error_codes[i].name) == n && memcmp(error_codes[i].name, name, n) == 0)
			return error_codes[i].code;
	return 0;
}

struct timeout_unit {
	char letter;
	uint64_t ns;
};

static const struct timeout_unit timeout_units[] = {
	{'H', 3600ULL * 1000000000},
	{'M', 60ULL * 1000000000},
	{'S', 1000000000},
	{'m', 1000000},
	{'u', 1000},
	{'n', 1},
};

/*
 * Parses grpc-timeout: at most 8 digits and a unit. The result is rounded up to a whole millisecond
 * and capped at RPC_MAX_TIMEOUT_MS.
 */
bool grpc_timeout_parse(const char *p, size_t n, uint64_t *ret_ms)
{
	char digits[9];
	uint64_t value, ms;

	if (n < 2 || n > sizeof digits)
		return false;
	memcpy(digits, p, n - 1);
	digits[n - 1] = 0;
	if (!sw_parse_u64(digits, 99999999, &value))
		return false;
	for (size_t i = 0; i < SW_COUNT(timeout_units); i++) {
		if (timeout_units[i].letter != p[n - 1])
			continue;
		if (timeout_units[i].ns >= 1000000)
			ms = value * (timeout_units[i].ns / 1000000);
		else
			ms = (value * timeout_units[i].ns + 999999) / 1000000;
		*ret_ms = ms < RPC_MAX_TIMEOUT_MS ? ms : RPC_MAX_TIMEOUT_MS;
		return true;
	}
	return false;
}

void grpc_timeout_format(uint64_t ms, char out[16])
{
	if (ms <= 99999999)
		snprintf(out, 16, "%" PRIu64 "m", ms);
	else
		snprintf(out, 16, "%" PRIu64 "S", ms / 1000 <= 99999999 ? ms / 1000 : 99999999);
}

void error_from_h2_code(uint32_t h2_error, struct sw_error *err)
{
	switch (h2_error) {
	case NGHTTP2_CANCEL:
		sw_fail(err, SW_ECANCELED, "the other end has canceled the call");
		return;
	case NGHTTP2_REFUSED_STREAM:
		sw_fail(err, SW_EUNAVAIL, "the call was refused before it began");
		return;
	case NGHTTP2_ENHANCE_YOUR_CALM:
		sw_fail(err, SW_EFULL, "the server is receiving too many calls");
		return;
	default:
		sw_fail(err, SW_EINTERNAL, "the call failed with HTTP/2 error %s",
			nghttp2_http2_strerror(h2_error));
	}
}

/* https://github.com/grpc/grpc/blob/master/doc/http-grpc-status-mapping.md */
void error_from_http_status(int status, struct sw_error *err)
{
	int code = SW_EUNKNOWN;

	switch (status) {
	case 400:
		code = SW_EINTERNAL;
		break;
	case 401:
		code = SW_EAUTH;
		break;
	case 403:
		code = SW_EDENIED;
		break;
	case 404:
		code = SW_EUNSUPP;
		break;
	case 429:
	case 502:
	case 503:
	case 504:
		code = SW_EUNAVAIL;
		break;
	}
	sw_fail(err, code, "the server answered with HTTP status %d instead of a gRPC response",
		status);
}
