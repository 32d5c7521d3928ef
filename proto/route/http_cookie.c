#include "proto/route/http_cookie.h"

#include "base/buf.h"
#include "base/str.h"
#include "proto/msg.h"

#include <ctype.h>
#include <strings.h>

#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

enum { COOKIE_NAME_MAX = 64, ATTRIBUTES_MAX_BYTES = 128 };

Pb__HttpCookie *http_cookie_new(const Pb__HttpRoute *route)
{
	Pb__HttpCookie *cookie = msg_new(&pb__http_cookie__descriptor);

	cookie->secure =
		route->certificate != PB__CERTIFICATE_SOURCE__CERTIFICATE_NONE && !route->plain;
	cookie->http_only = true;
	return cookie;
}

int http_cookie_check(const Pb__HttpCookie *cookie, struct sw_error *err)
{
	static char *const policies[] = {"", "lax", "strict", "none", NULL};
	size_t n = strspn(cookie->name, NAME_CHARS);

	if (cookie->name[n] != 0 || n > COOKIE_NAME_MAX)
		return sw_fail(err, SW_EINVAL,
			       "name: expected up to %d letters, digits and \"-_.\"",
			       COOKIE_NAME_MAX);
	if (!sw_strv_has(policies, cookie->same_site))
		return sw_fail(err, SW_EINVAL, "samesite: expected lax, strict or none");
	return 0;
}

static int set_flag(protobuf_c_boolean *flag, const char *option, const char *value,
		    struct sw_error *err)
{
	*flag = strcasecmp(value, "true") == 0 || sw_streq(value, "1");
	if (*flag || strcasecmp(value, "false") == 0 || sw_streq(value, "0"))
		return 0;
	return sw_fail(err, SW_EINVAL, "%s: expected true or false", option);
}

int http_cookie_set(Pb__HttpCookie *cookie, const char *option, const char *value,
		    struct sw_error *err)
{
	uint64_t seconds;

	if (sw_streq(option, "secure"))
		return set_flag(&cookie->secure, option, value, err);
	if (sw_streq(option, "httponly"))
		return set_flag(&cookie->http_only, option, value, err);
	if (sw_streq(option, "name")) {
		msg_set_str(&cookie->name, value);
	} else if (sw_streq(option, "samesite")) {
		msg_set_str(&cookie->same_site, value);
		for (char *c = cookie->same_site; *c != 0; c++)
			*c = (char)tolower((unsigned char)*c);
	} else if (sw_streq(option, "maxage")) {
		if (!sw_parse_u64(value, INT32_MAX, &seconds))
			return sw_fail(err, SW_EINVAL, "maxage: expected a number of seconds");
		cookie->max_age_s = (uint32_t)seconds;
	} else {
		return sw_fail(err, SW_EUNSUPP, "%.80s is not supported", option);
	}
	return http_cookie_check(cookie, err);
}

char *http_cookie_attributes(const Pb__HttpCookie *cookie)
{
	struct sw_buf text = SW_BUF_INIT(ATTRIBUTES_MAX_BYTES);

	sw_buf_add_str(&text, "; Path=/");
	if (cookie->max_age_s != 0)
		sw_buf_addf(&text, "; Max-Age=%u", cookie->max_age_s);
	if (cookie->http_only)
		sw_buf_add_str(&text, "; HttpOnly");
	if (cookie->secure)
		sw_buf_add_str(&text, "; Secure");
	if (*cookie->same_site != 0)
		sw_buf_addf(&text, "; SameSite=%c%s", toupper((unsigned char)*cookie->same_site),
			    cookie->same_site + 1);
	return sw_buf_take(&text);
}
