#include "cli/tunnel/destination.h"

#include "base/str.h"

#include <ctype.h>
#include <stdio.h>

bool ssh_is_url(const char *address)
{
	return sw_skip_prefix(address, SSH_SCHEME) != NULL;
}

static const char *skip_user(const char *login)
{
	const char *at = strrchr(login, '@');

	return at != NULL ? at + 1 : login;
}

const char *ssh_destination_host(const struct ssh_destination *d)
{
	return skip_user(d->login);
}

int ssh_destination_parse(const char *text, struct ssh_destination *ret, struct sw_error *err)
{
	const char *login = sw_skip_prefix(text, SSH_SCHEME) ?: text;
	const char *host = skip_user(login), *rest;
	int user_len = (int)(host - login), host_len;
	uint64_t port = 0;
	bool is_ipv6;

	for (const char *p = login; *p != 0; p++)
		if (iscntrl((unsigned char)*p))
			return sw_fail(err, SW_EINVAL, "a host name can't have control characters");
	if (*host == '[') {
		host_len = (int)strcspn(++host, "[]");
		rest = host[host_len] == ']' ? host + host_len + 1 : NULL;
	} else {
		host_len =
			(int)strcspn(host, strchr(host, ':') == strrchr(host, ':') ? ":[]" : "[]");
		rest = host + host_len;
	}
	if (host_len == 0 || user_len == 1 || (size_t)user_len + host_len >= sizeof ret->login ||
	    strchr(login, '/') != NULL || rest == NULL ||
	    (*rest != 0 &&
	     (*rest != ':' || !sw_parse_u64(rest + 1, UINT16_MAX, &port) || port == 0)))
		return sw_fail(err, SW_EINVAL, "expected [USER@]HOST[:PORT], not \"%s\"", text);
	*ret = (struct ssh_destination){0};
	is_ipv6 = memchr(host, ':', host_len) != NULL;
	if (port != 0)
		snprintf(ret->port, sizeof ret->port, "%u", (uint16_t)port);
	snprintf(ret->login, sizeof ret->login, "%.*s%.*s", user_len, login, host_len, host);
	snprintf(ret->url, sizeof ret->url, SSH_SCHEME "%.*s%s%.*s%s%s%s", user_len, login,
		 is_ipv6 ? "[" : "", host_len, host, is_ipv6 ? "]" : "", port != 0 ? ":" : "",
		 ret->port);
	return 0;
}
