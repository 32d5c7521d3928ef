#include "manager/http/traefik.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/http/site.h"
#include "manager/http/traefik_middleware.h"
#include "manager/http/traefik_rule.h"
#include "proto/http_cookie.h"
#include "proto/msg.h"

#include <strings.h>

#define STICKY "loadbalancer.sticky"

enum {
	EFFECTS_MAX_BYTES = 6 * 1024, /* one rule must fit into one command to the proxy */
	SITE_MAX_BYTES = 256 * 1024,
};

struct router {
	struct traefik_section options;
	struct traefik_terms terms;
	struct traefik_effects effects;
	bool schemes[2]; /* indexed by HttpRule.secure */
};

static void router_fini(struct router *r)
{
	traefik_terms_fini(&r->terms);
	traefik_effects_fini(&r->effects);
}

static const char *find_unknown_option(const struct traefik_section *s, char *const *known,
				       const char *known_prefix)
{
	for (size_t i = 0; i < s->n; i++) {
		const char *name = s->entries[i].key + s->prefix_len;

		if (!sw_strv_has(known, name) && sw_skip_prefix(name, known_prefix) == NULL)
			return name;
	}
	return NULL;
}

static const char *find_unknown_router_option(const struct router *r)
{
	static char *const known[] = {"entrypoints", "middlewares",      "rule", "service",
				      "tls",         "tls.certresolver", NULL};

	return find_unknown_option(&r->options, known, "tls.domains[");
}

static bool asks_for_tls(const struct traefik_section *s)
{
	for (size_t i = 0; i < s->n; i++)
		if (sw_skip_prefix(s->entries[i].key + s->prefix_len, "tls") != NULL)
			return !traefik_is_false(traefik_option(s, "tls"));
	return false;
}

/* Entry points are defined in Traefik's own configuration, so only the customary names are known. */
static int read_entry_points(struct router *r, struct sw_error *err)
{
	static char *const plain[] = {"web", "http", NULL};
	static char *const secure[] = {"websecure", "web-secure", "https", NULL};
	sw_autostrv char **names = traefik_split_list(traefik_option(&r->options, "entrypoints"));
	bool tls = asks_for_tls(&r->options);
	int rc = 0;

	r->schemes[tls] = names == NULL;
	for (char **name = names; name != NULL && *name != NULL; name++)
		if (sw_strv_has(secure, *name) || sw_strv_has(plain, *name))
			r->schemes[tls || sw_strv_has(secure, *name)] = true;
		else
			rc = sw_fail(err, SW_EUNSUPP,
				     "the entry point %.40s is unknown: expected web or websecure",
				     *name);
	return rc;
}

/* Any of the cookie's options turns it on. */
static int read_sticky(const struct traefik_section *s, Pb__HttpRule *rule, struct sw_error *err)
{
	if (traefik_is_false(traefik_option(s, STICKY)) ||
	    traefik_is_false(traefik_option(s, STICKY ".cookie")))
		return 0;
	for (size_t i = 0; i < s->n; i++) {
		const char *name = s->entries[i].key + s->prefix_len;
		const char *option = sw_skip_prefix(name, STICKY ".cookie.");

		if (rule->sticky == NULL && sw_skip_prefix(name, STICKY) != NULL)
			rule->sticky = msg_new(&pb__http_cookie__descriptor);
		if (option != NULL &&
		    http_cookie_set(rule->sticky, option, s->entries[i].value, err) != 0)
			return sw_wrap(err, STICKY ".cookie");
	}
	return 0;
}

static int read_backend(const struct traefik_section *s, const Pb__ServiceSpec *spec,
			Pb__HttpRule *rule, struct sw_error *err)
{
	static char *const known[] = {"loadbalancer.server.port",    "loadbalancer.server.scheme",
				      "loadbalancer.passhostheader", "loadbalancer.sticky",
				      "loadbalancer.sticky.cookie",  NULL};
	const char *unknown = find_unknown_option(s, known, STICKY ".cookie.");
	const char *port = traefik_option(s, known[0]);
	const char *scheme = traefik_option(s, known[1]) ?: "http";
	uint64_t number = http_only_target_port(spec) ?: http_default_port(spec);

	if (unknown != NULL || !traefik_is_true(traefik_option(s, known[2]) ?: "true"))
		return sw_fail(err, SW_EUNSUPP, "%.80s is not supported", unknown ?: known[2]);
	if ((port != NULL && !sw_parse_u64(port, UINT16_MAX, &number)) || number == 0 ||
	    number == HTTP_SEVERAL_PORTS)
		return sw_fail(err, SW_EINVAL,
			       "it needs a port in traefik." TRAEFIK_SERVICES "NAME.%s", known[0]);
	rule->port = (uint32_t)number;
	if (sw_streq(scheme, "https"))
		rule->protocol = PB__HTTP_PROTOCOL__HTTP_TLS;
	else if (sw_streq(scheme, "h2c"))
		rule->protocol = PB__HTTP_PROTOCOL__HTTP_H2C;
	else if (!sw_streq(scheme, "http"))
		return sw_fail(err, SW_EINVAL, "%s: expected http, https or h2c", known[1]);
	return read_sticky(s, rule, err);
}

static int find_backend(struct router *r, const struct traefik_labels *labels,
			const Pb__ServiceSpec *spec, struct sw_error *err)
{
	sw_autostrv char **names = traefik_section_names(labels, TRAEFIK_SERVICES);
	const char *name = traefik_option(&r->options, "service");
	struct traefik_section s = {0};

	if (r->effects.redirects && !r->schemes[true])
		return 0; /* no request gets that far */
	if (r->effects.rule->n_redirects > 0 && name != NULL && sw_streq(name, "noop@internal")) {
		r->effects.rule->action = PB__HTTP_ACTION__ACTION_MOVED;
		return 0;
	}
	if (name == NULL && sw_strv_len(names) > 1)
		return sw_fail(err, SW_EINVAL, "it must say which of the labels' services it uses");
	if (name != NULL || names != NULL)
		s = traefik_find_section(labels, TRAEFIK_SERVICES, name ?: names[0]);
	if (name != NULL && s.n == 0)
		return sw_fail(err, SW_ENOTFOUND, "these labels don't define the service %.80s",
			       name);
	return read_backend(&s, spec, r->effects.rule, err);
}

/* Returns the one prefix that can apply to the term's requests, "" if none can, or else NULL. */
static const char *choose_strip_prefix(char *const *prefixes, const struct traefik_term *t)
{
	const char *chosen = "";

	for (; prefixes != NULL && *prefixes != NULL; prefixes++) {
		bool always = sw_skip_prefix(t->path, *prefixes) != NULL;

		if (!always && (t->exact || sw_skip_prefix(*prefixes, t->path) == NULL))
			continue;
		if (*chosen != 0)
			return NULL;
		chosen = *prefixes;
		if (always)
			break;
	}
	return chosen;
}

/* Sets r->terms and r->schemes even if it fails. */
static int read_router(struct router *r, const struct traefik_labels *labels,
		       const struct traefik_labels *middlewares, const Pb__ServiceSpec *spec,
		       struct sw_error *err)
{
	const char *rule = traefik_option(&r->options, "rule");
	const char *unknown = find_unknown_router_option(r);
	int rc = read_entry_points(r, err);

	if (!r->schemes[false] && !r->schemes[true])
		r->schemes[false] = r->schemes[true] = true;
	rc = traefik_parse_rule(rule ?: "", &r->terms, err) ?: rc;
	if (rule == NULL)
		return sw_fail(err, SW_EINVAL, "it has no rule");
	if (unknown != NULL)
		return sw_fail(err, SW_EUNSUPP, "%.80s is not supported", unknown);
	if (rc == 0)
		rc = traefik_apply_middlewares(
			middlewares, traefik_option(&r->options, "middlewares"), &r->effects, err);
	for (size_t i = 0; rc == 0 && i < r->terms.n; i++)
		if (choose_strip_prefix(r->effects.strip_prefixes, &r->terms.items[i]) == NULL)
			rc = sw_fail(err, SW_EUNSUPP, "only one prefix per path can be stripped");
	if (rc == 0 &&
	    protobuf_c_message_get_packed_size(&r->effects.rule->base) > EFFECTS_MAX_BYTES)
		rc = sw_fail(err, SW_ETOOBIG, "its headers, users and addresses exceed %d bytes",
			     EFFECTS_MAX_BYTES);
	return rc ?: find_backend(r, labels, spec, err);
}

static Pb__HttpRule *new_rule(const struct router *r, const struct traefik_term *t, bool secure,
			      bool refuse)
{
	Pb__HttpRule *rule;

	if (refuse || (!secure && r->effects.redirects)) {
		rule = msg_new(&pb__http_rule__descriptor);
		rule->action =
			refuse ? PB__HTTP_ACTION__ACTION_REFUSE : PB__HTTP_ACTION__ACTION_REDIRECT;
		rule->temporary = !refuse && !r->effects.permanently;
	} else {
		rule = msg_clone(&r->effects.rule->base);
		msg_set_str(&rule->strip_prefix, choose_strip_prefix(r->effects.strip_prefixes, t));
	}
	msg_set_str(&rule->host, t->host);
	msg_set_str(&rule->path, t->path);
	rule->secure = secure;
	if (*t->path != 0)
		rule->match = t->exact ? PB__HTTP_MATCH__MATCH_EXACT : PB__HTTP_MATCH__MATCH_PREFIX;
	if (!http_rule_needs_certificate(rule))
		rule->certificate = PB__CERTIFICATE_SOURCE__CERTIFICATE_NONE;
	return rule;
}

/* Returns false if a term has no host, so that no rule can stand for it. */
static bool add_router_rules(Pb__HttpSite *site, const struct router *r, bool refuse)
{
	bool complete = true;

	for (size_t i = 0; i < r->terms.n; i++) {
		const struct traefik_term *t = &r->terms.items[i];

		complete &= *t->host != 0;
		for (int secure = 1; *t->host != 0 && secure >= 0; secure--)
			if (r->schemes[secure])
				msg_add(&site->rules, &site->n_rules,
					new_rule(r, t, secure, refuse));
	}
	return complete;
}

/* For a router that is not served: whether it might turn away requests that another lets in. */
static bool may_guard(const struct router *r, const struct traefik_labels *middlewares)
{
	sw_auto(traefik_effects) struct traefik_effects effects = {
		.rule = msg_new(&pb__http_rule__descriptor)};

	return find_unknown_router_option(r) != NULL ||
	       sw_ends_with(traefik_option(&r->options, "service") ?: "", "@internal") ||
	       traefik_apply_middlewares(middlewares, traefik_option(&r->options, "middlewares"),
					 &effects, NULL) != 0 ||
	       site_rule_has_guard(effects.rule);
}

static void add_routers(Pb__HttpSite *site, const Pb__ServiceSpec *spec,
			const struct traefik_labels *labels,
			const struct traefik_labels *middlewares)
{
	sw_autostrv char **names = traefik_section_names(labels, TRAEFIK_ROUTERS);
	const char *unbounded_guard = NULL;

	for (char **name = names; name != NULL && *name != NULL; name++) {
		sw_auto(router) struct router r = {
			.options = traefik_find_section(labels, TRAEFIK_ROUTERS, *name),
			.effects.rule = msg_new(&pb__http_rule__descriptor)};
		struct sw_error err;
		bool failed = read_router(&r, labels, middlewares, spec, &err) != 0;

		if (failed)
			site_add_problem(site, "router %.80s is not served: %s", *name, err.msg);
		else if (r.effects.compresses)
			site_add_problem(site, "router %.80s" HTTP_UNCOMPRESSED_TEXT, *name);
		if ((!failed || may_guard(&r, middlewares)) && !add_router_rules(site, &r, failed))
			unbounded_guard = *name;
		if (protobuf_c_message_get_packed_size(&site->base) > SITE_MAX_BYTES) {
			site_refuse_all(site);
			site_add_problem(site, "no router is served: their rules exceed %d KiB",
					 SITE_MAX_BYTES / 1024);
			return;
		}
	}
	if (unbounded_guard != NULL && http_site_forwards(site)) {
		site_refuse_all(site);
		site_add_problem(site, "no router is served: %.80s may guard the others' requests",
				 unbounded_guard);
	}
}

static const struct {
	const char *prefix, *what;
} unsupported[] = {
	{"tcp.routers.", "TCP routers are not served: publish a port instead"},
	{"udp.routers.", "UDP routers are not served: publish a port instead"},
	{"frontend.rule", "the labels of Traefik 1 are not served: use x-http instead"},
};

bool traefik_has_routers(const Pb__ServiceSpec *spec)
{
	sw_auto(traefik_labels) struct traefik_labels labels = {0};
	size_t n = traefik_count_labels(spec, TRAEFIK_ROUTERS);

	for (size_t i = 0; i < SW_COUNT(unsupported); i++)
		n += traefik_count_labels(spec, unsupported[i].prefix);
	if (n > 0 && traefik_count_labels(spec, "") <= TRAEFIK_LABELS_MAX)
		traefik_labels_read(&labels, spec);
	return n > 0 && !traefik_is_false(sw_strmap_get(&labels.map, "enable"));
}

void traefik_add_rules(Pb__HttpSite *site, const Pb__ServiceSpec *spec,
		       const struct traefik_labels *middlewares)
{
	sw_auto(traefik_labels) struct traefik_labels labels = {0};

	if (traefik_count_labels(spec, "") > TRAEFIK_LABELS_MAX) {
		site_add_problem(site, "no router is served: there are more than %d labels",
				 TRAEFIK_LABELS_MAX);
		return;
	}
	for (size_t i = 0; i < SW_COUNT(unsupported); i++)
		if (traefik_count_labels(spec, unsupported[i].prefix) > 0)
			site_add_problem(site, "%s", unsupported[i].what);
	traefik_labels_read(&labels, spec);
	add_routers(site, spec, &labels, middlewares);
	/* Whether Traefik would serve them depends on a setting that we can't see. */
	if (!traefik_is_enabled(&labels) && site->n_rules > 0) {
		site_refuse_all(site);
		site_add_problem(site, "no router is served without the label traefik.enable=true");
	}
}
