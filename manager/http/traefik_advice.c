#include "manager/http/traefik_advice.h"

#include "base/mem.h"
#include "base/str.h"

#define OWN_PROXY "keep Traefik as a service that publishes ports 80 and 443"

/* The first row whose prefix matches applies. */
static const struct {
	const char *prefix, *advice;
} rows[] = {
	{"addprefix.", "configure the application to answer at the route's own path"},
	{"basicauth.usersfile",
	 "list the users in basicauth.users, or use x-http with \"password\""},
	{"basicauth.headerfield",
	 "remove it, and let the application read the header Authorization"},
	{"buffering.", "remove it, and limit the size of uploads in the application"},
	{"circuitbreaker.", "remove it, and give the service a health check"},
	{"digestauth.", "use basicauth.users, or x-http with \"password\""},
	{"errors.", "remove it. For a login, let the authenticator redirect by itself, as "
		    "oauth2-proxy does at its path \"/\" with --upstream=static://202"},
	{"forwardauth.authresponseheadersregex",
	 "list the headers in forwardauth.authresponseheaders"},
	{"forwardauth.tls.", "remove it, and ask the authenticator at http://SERVICE:PORT/"},
	{"forwardauth.",
	 "correct its spelling, or remove it: Swarm understands address, authresponseheaders, "
	 "authrequestheaders and trustforwardheader"},
	{"headers.accesscontrol", "let the application answer for CORS, or set fixed values with "
				  "headers.customresponseheaders"},
	{"headers.ssl", "remove it: plain requests are redirected to HTTPS without it"},
	{"headers.", "remove it, or set the header with headers.customresponseheaders"},
	{"inflightreq.", "remove it, or use x-http with \"rate\""},
	{"ipallowlist.ipstrategy",
	 "remove it, and run \"swarmctl update --http-trusted-proxies RANGE\""},
	{"ipwhitelist.ipstrategy",
	 "remove it, and run \"swarmctl update --http-trusted-proxies RANGE\""},
	{"loadbalancer.healthcheck.", "give the service a \"healthcheck\" instead"},
	{"loadbalancer.passhostheader",
	 "remove it: the application always gets the visitor's host"},
	{"loadbalancer.serverstransport", "remove it: a container's certificate is never verified"},
	{"loadbalancer.responseforwarding.",
	 "remove it: each piece of a response is passed on at once"},
	{"mid", "did you mean \"middlewares\"?"},
	{"observability.", "remove it: \"swarmctl update --http-log\" sets the log for all routes"},
	{"ratelimit.", "use x-http with \"rate\", such as rate: 100/m"},
	{"replacepath", "use stripprefix or redirectregex"},
	{"retry.", "remove it: a request waits for a task by itself"},
	{"stripprefixregex.", "list the paths in stripprefix.prefixes"},
	{"tls.options",
	 "remove it if TLS 1.2 and 1.3 without client certificates will do, or " OWN_PROXY},
	{"", "check its spelling. If it guards the site, use basicauth, forwardauth or ipallowlist "
	     "instead, or " OWN_PROXY ". Otherwise remove it"},
};

int traefik_refuse(const char *option, struct sw_error *err)
{
	size_t i = 0;

	while (i + 1 < SW_COUNT(rows) && sw_skip_prefix(option, rows[i].prefix) == NULL)
		i++;
	return sw_fail(err, SW_EUNSUPP, "%.80s is not supported: %s", option, rows[i].advice);
}
