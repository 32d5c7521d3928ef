/** The settings of a sticky route's cookie, from x-http or from Traefik's labels. Does no I/O. */
#pragma once

#include "base/error.h"
#include "proto/routing.pb-c.h"

/** Returns the default cookie for a route whose certificate is set. The caller frees it. */
Pb__HttpCookie *http_cookie_new(const Pb__HttpRoute *route);
/** `option` is name, secure, httponly, samesite or maxage. An error's message begins with it. */
int http_cookie_set(Pb__HttpCookie *cookie, const char *option, const char *value,
		    struct sw_error *err) SW_MUST_CHECK;
/** A cookie that passes can be put into a header as it is. */
int http_cookie_check(const Pb__HttpCookie *cookie, struct sw_error *err) SW_MUST_CHECK;
/** Returns what follows the value in Set-Cookie, such as "; Path=/". The caller frees it. */
char *http_cookie_attributes(const Pb__HttpCookie *cookie);
