#include "manager/http/lost_guards.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/http/outcome.h"
#include "manager/http/side_effects.h"
#include "manager/http/site.h"
#include "proto/msg.h"

unsigned guards_of_rule(const Pb__HttpRule *rule)
{
	return (rule->n_users > 0 ? GUARD_PASSWORD : 0U) | (rule->auth != NULL ? GUARD_LOGIN : 0U) |
	       (rule->n_sources > 0 ? GUARD_ADDRESSES : 0U);
}

unsigned guards_lost(unsigned before, unsigned after)
{
	return (after & ~before) == 0 ? before & ~after : 0;
}

const char *guards_name(unsigned kinds)
{
	if ((kinds & GUARD_LOGIN) != 0)
		return "login";
	return (kinds & GUARD_PASSWORD) != 0 ? "password" : "list of allowed addresses";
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

const Pb__HttpRule *lost_guards_find_heir(const Pb__HttpRule *old, bool secure,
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

unsigned lost_guards_of_rule(const Pb__HttpRule *old, Pb__HttpSite *const *sites, size_t n_sites)
{
	unsigned lost = 0;

	for (int secure = 0; secure <= 1 && site_rule_has_guard(old); secure++) {
		const Pb__HttpRule *heir = lost_guards_find_heir(old, secure, sites, n_sites);

		if (heir != NULL && heir->action == PB__HTTP_ACTION__ACTION_FORWARD)
			lost |= guards_lost(guards_of_rule(old), guards_of_rule(heir));
	}
	return lost;
}

/* ---- a transaction ---- */

static bool has_guard(const Pb__HttpSite *site)
{
	for (size_t i = 0; site != NULL && i < site->n_rules; i++)
		if (site_rule_has_guard(site->rules[i]))
			return true;
	return false;
}

static bool changes_guarded_service(const struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);)
		if (has_guard(store_http_site(store_tx_get_store(tx), c.id)))
			return true;
	return false;
}

void lost_guards_find(const struct store_tx *tx,
		      void (*visit)(void *arg, const struct lost_guard *), void *arg)
{
	const struct store *store = store_tx_get_store(tx);

	/* The rest reads every service, which an ordinary change must not cost. */
	if (!changes_guarded_service(tx) && side_effects_find_cause(tx) == NULL)
		return;
	sw_auto(site_context) struct site_context context = {.tx = tx,
							     .cluster = cluster_after(tx)};
	sw_automsg Pb__HttpView *changed =
		msg_new(&pb__http_view__descriptor); /* holds the sites */
	struct service_iter all = {0}, in_tx = {.only_changed = true};
	struct store_iter stored = {0};

	for (const Pb__Service *s; (s = next_service(tx, &all)) != NULL;)
		site_context_add(&context, s);
	/* A route may move to another of the changed services. */
	for (const Pb__Service *s; (s = next_service(tx, &in_tx)) != NULL;)
		msg_add(&changed->sites, &changed->n_sites, site_new(&context, s->spec));
	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_SERVICE, &stored)) != NULL;) {
		const Pb__HttpSite *before = store_http_site(store, o->id);
		struct lost_guard lost = {.service = (const Pb__Service *)o};

		if (!has_guard(before) || lost.service->removing)
			continue;
		lost.is_side_effect = !store_tx_changes_object(tx, PB__KIND__KIND_SERVICE, o->id);
		sw_automsg Pb__HttpSite *own =
			lost.is_side_effect ? site_new(&context, lost.service->spec) : NULL;

		for (size_t i = 0; i < before->n_rules; i++) {
			lost.rule = before->rules[i];
			unsigned kinds = own != NULL
						 ? lost_guards_of_rule(lost.rule, &own, 1)
						 : lost_guards_of_rule(lost.rule, changed->sites,
								       changed->n_sites);

			lost.guard = guards_name(kinds);
			lost.is_open = kinds == guards_of_rule(lost.rule);
			if (kinds != 0)
				visit(arg, &lost);
		}
	}
}
