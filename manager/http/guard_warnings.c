#include "manager/http/guard_warnings.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/http/site.h"
#include "proto/msg.h"
#include "proto/replacement.h"
#include "proto/route/http_auth.h"
#include "proto/route/http_route.h"

enum { WARNINGS_MAX = 10 }; /* of each kind, for one site */

/* A route has a rule for each scheme, and several routes may share a login. */
static bool add_once(char ***warnings, size_t *n_warnings, char *owned_text)
{
	sw_autofree char *text = owned_text;

	for (size_t i = 0; i < *n_warnings; i++)
		if (sw_streq((*warnings)[i], text))
			return false;
	msg_add_str(warnings, n_warnings, text);
	return true;
}

bool guard_warnings_apply_to(const Pb__HttpSite *site)
{
	for (size_t i = 0; site != NULL && i < site->n_rules; i++)
		if (site_rule_has_guard(site->rules[i]))
			return true;
	return false;
}

static bool covers(const Pb__HttpRule *wide, const Pb__HttpRule *narrow)
{
	const char *rest = sw_skip_prefix(narrow->path, wide->path);

	if (rest == NULL || !sw_streq(wide->host, narrow->host))
		return false;
	if (wide->match == PB__HTTP_MATCH__MATCH_EXACT)
		return *rest == 0;
	return wide->match == PB__HTTP_MATCH__MATCH_PREFIX || *rest == 0 || *rest == '/';
}

const Pb__HttpRule *guard_warnings_find_heir(const Pb__HttpRule *old, bool secure,
					     Pb__HttpSite *const *sites, size_t n_sites)
{
	const Pb__HttpRule *heir = NULL;

	for (size_t i = 0; i < n_sites; i++)
		for (size_t k = 0; k < sites[i]->n_rules; k++) {
			const Pb__HttpRule *r = sites[i]->rules[k];
			bool is_narrower = heir == NULL || strlen(r->path) > strlen(heir->path);

			if (r->secure == secure && is_narrower && covers(r, old))
				heir = r;
		}
	return heir;
}

/* A guard that gives way to another kind is no loss. `heir` may be NULL. */
static bool is_open(const Pb__HttpRule *heir)
{
	return heir != NULL && heir->action == PB__HTTP_ACTION__ACTION_FORWARD &&
	       !site_rule_has_guard(heir);
}

bool guard_warnings_is_lost(const Pb__HttpRule *old, Pb__HttpSite *const *after, size_t n_after)
{
	if (!site_rule_has_guard(old))
		return false;
	return is_open(guard_warnings_find_heir(old, /* secure */ true, after, n_after)) ||
	       is_open(guard_warnings_find_heir(old, /* secure */ false, after, n_after));
}

void guard_warnings_add_losses(const Pb__HttpSite *before, Pb__HttpSite *const *after,
			       size_t n_after, char ***warnings, size_t *n_warnings)
{
	for (size_t i = 0, n_added = 0; i < before->n_rules && n_added < WARNINGS_MAX; i++) {
		const Pb__HttpRule *old = before->rules[i];

		if (!guard_warnings_is_lost(old, after, n_after))
			continue;
		sw_autofree char *guard =
			old->auth != NULL
				? sw_asprintf("login at %s", old->auth->url)
				: sw_strdup(old->n_users > 0 ? "password"
							     : "list of allowed addresses");

		n_added += add_once(
			warnings, n_warnings,
			sw_asprintf("%s%s loses its %s, so anybody can reach it: if you "
				    "did not mean that, put the guard back and deploy again",
				    old->host, old->path, guard));
	}
}

static bool publishes(const Pb__ServiceSpec *spec, uint32_t target)
{
	for (size_t i = 0; i < spec->n_ports; i++)
		if (spec->ports[i]->target == target && *spec->ports[i]->host_ip == 0)
			return true;
	return false;
}

/* Returns a port that the spec names, unless it names `port` too, or none. */
static uint32_t find_likelier_port(const Pb__ServiceSpec *spec, uint32_t port)
{
	const struct known_ports known = spec_known_ports(spec);
	uint32_t other = 0;

	for (size_t i = 0; i < known.n + spec->n_http; i++) {
		uint32_t named = i < known.n ? known.numbers[i] : spec->http[i - known.n]->port;

		if (named == port)
			return 0;
		other = named ?: other;
	}
	return other;
}

void guard_warnings_add_ports(const struct store_tx *tx, const Pb__ServiceSpec *spec,
			      const Pb__HttpSite *site, char ***warnings, size_t *n_warnings)
{
	for (size_t i = 0, n_added = 0; i < site->n_rules && n_added < WARNINGS_MAX; i++) {
		const Pb__HttpRule *rule = site->rules[i];

		if (rule->auth == NULL)
			continue;
		const Pb__Service *login =
			store_tx_get(tx, PB__KIND__KIND_SERVICE, rule->auth->service_id);
		uint32_t port = http_auth_port(rule->auth);
		uint32_t likelier = login != NULL ? find_likelier_port(login->spec, port) : 0;

		if (publishes(spec, rule->port))
			n_added += add_once(warnings, n_warnings,
					    sw_asprintf("service %s: its port %u is published, and "
							"can be reached there without the login: "
							"remove it from \"ports\"",
							spec->name, rule->port));
		if (likelier != 0)
			n_added +=
				add_once(warnings, n_warnings,
					 sw_asprintf("service %s: its login is asked at port %u, "
						     "but %s is known to use port %u: if %s is "
						     "wrong, no visitor can pass",
						     spec->name, port, login->spec->name, likelier,
						     rule->auth->url));
	}
}
