/* Applies --http, --http-add and --http-rm. */
#include "cli/service/service_flags_internal.h"

#include "base/str.h"
#include "proto/msg.h"
#include "proto/route/http_auth.h"
#include "proto/route/http_cookie.h"
#include "proto/route/http_route.h"

static Pb__HttpAuth *auth_of(Pb__HttpRoute *route)
{
	if (route->auth == NULL)
		route->auth = msg_new(&pb__http_auth__descriptor);
	return route->auth;
}

/* There is no file here, so the URL's host is a service's full name. */
static int set_auth_url(Pb__HttpAuth *auth, const char *text, struct sw_error *err)
{
	struct http_auth_url url;

	if (http_auth_parse_url(text, &url, err) != 0)
		return sw_wrap(err, "auth");
	msg_set_str(&auth->url, text);
	msg_set_str(&auth->service, url.host);
	return 0;
}

static void add_auth_header(Pb__HttpAuth *auth, const char *name)
{
	msg_add_str(&auth->headers, &auth->n_headers, name);
}

static int apply_route_option(Pb__HttpRoute *route, const char *option, struct sw_error *err)
{
	const char *protocol = sw_skip_prefix(option, "protocol=");
	const char *certificate = sw_skip_prefix(option, "certificate=");
	const char *redirect = sw_skip_prefix(option, "redirect=");
	const char *password = sw_skip_prefix(option, "password=");
	const char *auth_url = sw_skip_prefix(option, "auth=");
	const char *auth_header = sw_skip_prefix(option, "auth-header=");
	const char *allow = sw_skip_prefix(option, "allow="),
		   *rate = sw_skip_prefix(option, "rate=");

	for (int i = 0; protocol != NULL && http_protocol_names[i] != NULL; i++)
		if (sw_streq(protocol, http_protocol_names[i])) {
			route->protocol = i;
			return 0;
		}
	if (rate != NULL && route->rate == NULL)
		return http_parse_rate(rate, &route->rate, err);
	if (auth_url != NULL)
		return set_auth_url(auth_of(route), auth_url, err);
	if (auth_header != NULL)
		add_auth_header(auth_of(route), auth_header);
	else if (sw_streq(option, "compress") || sw_streq(option, "compress=true"))
		route->compress = true;
	else if (sw_streq(option, "plain") || sw_streq(option, "plain=true"))
		route->plain = true;
	else if (redirect != NULL)
		http_route_set_redirect(route, redirect);
	else if (!sw_is_empty(password))
		msg_set_str(&route->password_secret, password);
	else if (allow != NULL)
		msg_add_str(&route->allow, &route->n_allow, allow);
	else if (!sw_is_empty(certificate))
		http_route_set_certificate(route, certificate);
	else if (sw_streq(option, "strip") || sw_streq(option, "strip=true"))
		route->strip = true;
	else if (sw_streq(option, "wait=false"))
		route->no_wait = true;
	else if (!sw_streq(option, "strip=false") && !sw_streq(option, "wait=true"))
		return invalid_flag_value_error(
			"protocol=http|h2c|https, strip, sticky, compress, plain, wait=false, "
			"certificate=auto|internal|none|SECRET, redirect=URL, "
			"password=SECRET, auth=URL, auth-header=NAME, allow=RANGE or rate=100/m",
			option, err);
	return 0;
}

/* Returns the index of the route with the same host and path, or s->n_http. */
static size_t find_route(const Pb__ServiceSpec *s, const Pb__HttpRoute *route)
{
	size_t i = 0;

	while (i < s->n_http && !(sw_streq(s->http[i]->host, route->host) &&
				  sw_streq(s->http[i]->path, route->path)))
		i++;
	return i;
}

/* Changing a route must not open it by accident. --http-rm removes its guards. */
static void keep_guards(Pb__HttpRoute *route, Pb__HttpRoute *old)
{
	bool has_allow = route->n_allow > 0;

	if (*route->password_secret == 0)
		msg_set_str(&route->password_secret, old->password_secret);
	for (size_t i = 0; !has_allow && i < old->n_allow; i++)
		msg_add_str(&route->allow, &route->n_allow, old->allow[i]);
	if (route->rate == NULL)
		route->rate = take_ptr(&old->rate);
	if (route->auth == NULL)
		route->auth = take_ptr(&old->auth);
}

int flag_add_http(Pb__ServiceSpec *s, const char *value, struct sw_error *err)
{
	sw_automsg Pb__HttpRoute *route = msg_new(&pb__http_route__descriptor);
	sw_autostrv char **parts = sw_strv_split(value, ',');
	int rc = http_route_parse(parts[0], route, err);
	size_t i = find_route(s, route);
	bool is_sticky = false;

	for (char **option = parts + 1; rc == 0 && *option != NULL; option++)
		if (sw_streq(*option, "sticky") || sw_streq(*option, "sticky=true"))
			is_sticky = true;
		else
			rc = apply_route_option(route, *option, err);
	if (is_sticky) /* last, because its defaults depend on the certificate */
		route->sticky = http_cookie_new(route);
	if (rc == 0 && route->auth != NULL && *route->auth->url == 0)
		rc = sw_fail(err, SW_EINVAL, "auth-header needs auth=URL");
	if (rc != 0 || http_route_check_draft(route, err) != 0)
		return SW_EINVAL;
	if (i == s->n_http)
		msg_add(&s->http, &s->n_http, NULL);
	else if (*route->redirect == 0)
		keep_guards(route, s->http[i]);
	msg_cleanup(&s->http[i]);
	s->http[i] = take_ptr(&route);
	return 0;
}

int flag_rm_http(Pb__ServiceSpec *s, const char *value, struct sw_error *err)
{
	sw_automsg Pb__HttpRoute *route = msg_new(&pb__http_route__descriptor);
	int rc = http_route_parse(value, route, err);
	size_t i = find_route(s, route);

	if (rc != 0 || i == s->n_http)
		return rc ?: sw_fail(err, SW_ENOTFOUND, "nothing matches \"%s\"", value);
	msg_free(&s->http[i]->base);
	for (s->n_http--; i < s->n_http; i++)
		s->http[i] = s->http[i + 1];
	return 0;
}
