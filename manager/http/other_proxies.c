#include "manager/http/other_proxies.h"

#include "base/buf.h"
#include "base/escape.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/http/traefik_labels.h"
#include "proto/msg.h"
#include "proto/route/http_route.h"

#include <strings.h>

enum { HOSTS_MAX = 5, VALUE_MAX = 4096 };

/* What another proxy was told, as text that has not been checked. */
struct foreign_route {
	const char *origin; /* completes "Swarm does not read" */
	const char *hosts;  /* separated by commas or spaces */
	const char *path, *port, *protocol;
	const char *https_method; /* as nginx-proxy names them */
	bool strips;
	bool is_internal; /* only private addresses may visit */
};

static const Pb__ContainerSpec *container_of_spec(const Pb__ServiceSpec *spec)
{
	static const Pb__ContainerSpec none = PB__CONTAINER_SPEC__INIT;

	return spec->task != NULL && spec->task->container != NULL ? spec->task->container : &none;
}

/* Returns "" for a variable that is not set. */
static const char *variable(const Pb__ContainerSpec *c, const char *name)
{
	for (size_t i = c->n_env; i-- > 0;) {
		const char *rest = sw_skip_prefix(c->env[i], name);

		if (rest != NULL && *rest == '=')
			return rest + 1;
	}
	return "";
}

static const char *label(const Pb__ServiceSpec *spec, const char *key)
{
	const Pb__ContainerSpec *c = container_of_spec(spec);
	const char *value = msg_kv_get(spec->labels, spec->n_labels, key);

	if (value == NULL)
		value = msg_kv_get(c->labels, c->n_labels, key);
	return value ?: "";
}

static struct foreign_route read_foreign_route(const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = container_of_spec(spec);
	const char *upstreams = label(spec, "caddy.reverse_proxy"); /* such as {{upstreams 80}} */

	if (*variable(c, "VIRTUAL_HOST") != 0)
		return (struct foreign_route){
			.origin = "VIRTUAL_HOST, which is for nginx-proxy",
			.hosts = variable(c, "VIRTUAL_HOST"),
			.path = variable(c, "VIRTUAL_PATH"),
			.port = variable(c, "VIRTUAL_PORT"),
			.protocol = variable(c, "VIRTUAL_PROTO"),
			.https_method = variable(c, "HTTPS_METHOD"),
			.is_internal = sw_streq(variable(c, "NETWORK_ACCESS"), "internal"),
			.strips = sw_streq(variable(c, "VIRTUAL_DEST"), "/")};
	return (struct foreign_route){.origin = "Caddy's labels",
				      .hosts = *upstreams != 0 ? label(spec, "caddy") : "",
				      .path = "",
				      .https_method = "",
				      .port = upstreams + strcspn(upstreams, "0123456789"),
				      .protocol =
					      strstr(upstreams, "https") != NULL ? "https" : ""};
}

/* Appends one entry of x-http. Returns false, and appends nothing, if no route can say the same. */
static bool append_entry(struct sw_buf *out, const struct foreign_route *f, const char *host)
{
	sw_automsg Pb__HttpRoute *route = msg_new(&pb__http_route__descriptor);
	int n_digits = (int)strspn(f->port, "0123456789");
	sw_autofree char *address = sw_asprintf("%s%s%s%.*s", host, f->path,
						n_digits > 0 ? ":" : "", n_digits, f->port);

	if (http_route_parse(address, route, NULL) != 0)
		return false;
	sw_buf_addf(out, "%s{host: \"%s%s\"", out->len > 0 ? ", " : "", route->host, route->path);
	if (route->port != 0)
		sw_buf_addf(out, ", port: %u", route->port);
	if (sw_streq(f->protocol, "https"))
		sw_buf_addf(out, ", protocol: https");
	if (f->strips && *route->path != 0)
		sw_buf_addf(out, ", strip: true");
	if (sw_streq(f->https_method, "noredirect"))
		sw_buf_addf(out, ", plain: true");
	if (sw_streq(f->https_method, "nohttps"))
		sw_buf_addf(out, ", certificate: none");
	if (f->is_internal)
		sw_buf_addf(out, ", allow: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16]");
	sw_buf_addf(out, "}");
	return true;
}

/* Returns the entries of x-http, or NULL. */
static char *new_entries(const struct foreign_route *f)
{
	sw_auto(sw_buf) struct sw_buf entries = SW_BUF_INIT(VALUE_MAX);
	sw_autofree char *list = sw_strndup(f->hosts, strnlen(f->hosts, VALUE_MAX));

	for (char *space = list; (space = strchr(space, ' ')) != NULL;)
		*space = ',';
	sw_autostrv char **hosts = traefik_split_list(list);

	if (hosts == NULL || sw_strv_len(hosts) > HOSTS_MAX)
		return NULL;
	for (char **host = hosts; *host != NULL; host++)
		if (!append_entry(&entries, f, sw_skip_prefix(*host, "https://") ?: *host))
			return NULL;
	return sw_strdup(sw_buf_str(&entries));
}

char *other_proxies_suggest_route(const Pb__ServiceSpec *spec)
{
	const struct foreign_route f = read_foreign_route(spec);

	if (*f.hosts == 0)
		return NULL;
	if (*f.protocol != 0 && !sw_streq(f.protocol, "http") && !sw_streq(f.protocol, "https"))
		return sw_asprintf("Swarm does not read %s, and its routes speak only HTTP to a "
				   "container: keep that proxy, or put a web server with x-http in "
				   "front of this service",
				   f.origin);
	sw_autofree char *entries = new_entries(&f);

	return sw_asprintf("Swarm does not read %s. To serve the service without that proxy, add a "
			   "route, along with any password or list of addresses that the proxy has "
			   "for it%s: x-http: [%s]",
			   f.origin, entries != NULL ? "" : ". For example",
			   entries ?: "app.example.com:80");
}

/* Returns the value if the word is PREFIX, an entry point's name and SUFFIX, in any case. */
static const char *value_between(const char *word, const char *prefix, const char *suffix)
{
	const char *found = strcasestr(word, suffix);

	if (found == NULL || strncasecmp(word, prefix, strlen(prefix)) != 0)
		return NULL;
	return found + strlen(suffix);
}

char *other_proxies_describe_entry_middlewares(const Pb__ServiceSpec *spec)
{
	const Pb__ContainerSpec *c = container_of_spec(spec);
	const char *names = NULL;

	for (size_t i = 0; names == NULL && i < c->n_command; i++)
		names = value_between(c->command[i], "--entrypoints.", ".http.middlewares=");
	for (size_t i = 0; names == NULL && i < c->n_env; i++)
		names = value_between(c->env[i], "TRAEFIK_ENTRYPOINTS_", "_HTTP_MIDDLEWARES=");
	if (sw_is_empty(names))
		return NULL;
	sw_autofree char *escaped = sw_escape_controls(names);

	return sw_asprintf("service %s adds the middlewares %.200s to an entry point, but Swarm "
			   "applies only those that a router lists: add them to each router's "
			   "\"middlewares\" label before you remove Traefik",
			   spec->name, escaped);
}
