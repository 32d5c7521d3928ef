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

static unsigned find_lost_kinds(const Pb__HttpRule *old, unsigned kinds, Pb__HttpSite *const *sites,
				size_t n_sites)
{
	unsigned lost = 0;

	for (int secure = 0; secure <= 1 && kinds != 0; secure++) {
		const Pb__HttpRule *heir = lost_guards_find_heir(old, secure, sites, n_sites);

		if (heir != NULL && heir->action == PB__HTTP_ACTION__ACTION_FORWARD)
			lost |= guards_lost(kinds, guards_of_rule(heir));
	}
	return lost;
}

unsigned lost_guards_of_rule(const Pb__HttpRule *old, Pb__HttpSite *const *sites, size_t n_sites)
{
	return find_lost_kinds(old, guards_of_rule(old), sites, n_sites);
}

/* ---- guarded addresses that are not served ---- */

enum { REMOVED_GUARDS_MAX = 200 };

static bool is_remembered(const Pb__Project *record, const Pb__HttpRule *rule)
{
	for (size_t i = 0; i < record->n_removed_guards; i++) {
		const Pb__GuardedAddress *a = record->removed_guards[i];

		if (sw_streq(a->host, rule->host) && sw_streq(a->path, rule->path))
			return true;
	}
	return false;
}

static void remember_rule(Pb__Project *record, const Pb__HttpRule *rule)
{
	if (guards_of_rule(rule) == 0 || is_remembered(record, rule) ||
	    record->n_removed_guards == REMOVED_GUARDS_MAX)
		return;
	Pb__GuardedAddress *a = msg_new(&pb__guarded_address__descriptor);

	msg_set_str(&a->host, rule->host);
	msg_set_str(&a->path, rule->path);
	a->match = rule->match;
	a->kinds = guards_of_rule(rule);
	msg_add(&record->removed_guards, &record->n_removed_guards, a);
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

/* A route may move to another of the changed services. The view only holds their sites. */
static Pb__HttpView *make_changed_sites(struct site_context *context)
{
	Pb__HttpView *changed = msg_new(&pb__http_view__descriptor);
	struct service_iter all = {0}, in_tx = {.only_changed = true};

	for (const Pb__Service *s; (s = next_service(context->tx, &all)) != NULL;)
		site_context_add(context, s);
	for (const Pb__Service *s; (s = next_service(context->tx, &in_tx)) != NULL;)
		msg_add(&changed->sites, &changed->n_sites, site_new(context, s->spec));
	return changed;
}

static bool is_refused(const Pb__HttpRule *old, Pb__HttpSite *const *sites, size_t n_sites)
{
	const Pb__HttpRule *heir = lost_guards_find_heir(old, old->secure, sites, n_sites);

	return heir != NULL && heir->action == PB__HTTP_ACTION__ACTION_REFUSE;
}

/* A route whose middleware is gone is closed. The deploy that then drops its name would open it. */
static void remember_closed(struct store_tx *tx, const struct lost_guard *lost, const char *project)
{
	const Pb__Stack *stack = store_stack(store_tx_get_store(tx), lost->service->stack_id);
	const Pb__Project *record =
		stack != NULL && project != NULL && sw_streq(stack->name, project)
			? store_tx_find_by_name(tx, PB__KIND__KIND_PROJECT, stack->name)
			: NULL;

	if (record != NULL)
		remember_rule(store_tx_edit(tx, PB__KIND__KIND_PROJECT, record->id), lost->rule);
}

void lost_guards_find(struct store_tx *tx, const char *project,
		      void (*visit)(void *arg, const struct lost_guard *), void *arg)
{
	const struct store *store = store_tx_get_store(tx);

	/* The rest reads every service, which an ordinary change must not cost. */
	if (!changes_guarded_service(tx) && side_effects_find_cause(tx) == NULL)
		return;
	sw_auto(site_context) struct site_context context = {.tx = tx,
							     .cluster = cluster_after(tx)};
	sw_automsg Pb__HttpView *changed = make_changed_sites(&context);
	struct store_iter stored = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_SERVICE, &stored)) != NULL;) {
		const Pb__HttpSite *before = store_http_site(store, o->id);
		struct lost_guard lost = {.service = (const Pb__Service *)o};

		if (!has_guard(before) || lost.service->removing)
			continue;
		lost.is_side_effect = !store_tx_changes_object(tx, PB__KIND__KIND_SERVICE, o->id);
		sw_automsg Pb__HttpSite *own =
			lost.is_side_effect ? site_new(&context, lost.service->spec) : NULL;
		Pb__HttpSite *const *after = own != NULL ? &own : changed->sites;
		size_t n_after = own != NULL ? 1 : changed->n_sites;

		for (size_t i = 0; i < before->n_rules; i++) {
			lost.rule = before->rules[i];
			unsigned kinds = lost_guards_of_rule(lost.rule, after, n_after);

			if (guards_of_rule(lost.rule) != 0 && is_refused(lost.rule, after, n_after))
				remember_closed(tx, &lost, project);
			lost.guard = guards_name(kinds);
			lost.is_open = kinds == guards_of_rule(lost.rule);
			if (kinds != 0)
				visit(arg, &lost);
		}
	}
}

/* ---- addresses that are served again ---- */

void lost_guards_remember(Pb__Project *record, const Pb__HttpSite *site)
{
	for (size_t i = 0; site != NULL && i < site->n_rules; i++)
		remember_rule(record, site->rules[i]);
}

/* The rule borrows from the address. */
static Pb__HttpRule as_rule(const Pb__GuardedAddress *a)
{
	Pb__HttpRule rule = PB__HTTP_RULE__INIT;

	rule.host = a->host;
	rule.path = a->path;
	rule.match = a->match;
	return rule;
}

static bool is_unserved(void *address, const void *changed_sites)
{
	const Pb__HttpView *changed = changed_sites;
	const Pb__HttpRule rule = as_rule(address);

	for (int secure = 0; secure <= 1; secure++) {
		const Pb__HttpRule *heir =
			lost_guards_find_heir(&rule, secure, changed->sites, changed->n_sites);

		if (heir != NULL && heir->action == PB__HTTP_ACTION__ACTION_FORWARD)
			return false;
	}
	return true;
}

void lost_guards_find_returning(struct store_tx *tx, const char *project,
				void (*visit)(void *arg, const struct lost_guard *), void *arg)
{
	const Pb__Project *record = store_tx_find_by_name(tx, PB__KIND__KIND_PROJECT, project);

	if (record == NULL || record->n_removed_guards == 0)
		return;
	sw_auto(site_context) struct site_context context = {.tx = tx,
							     .cluster = cluster_after(tx)};
	sw_automsg Pb__HttpView *changed = make_changed_sites(&context);
	bool serves_any = false;

	for (size_t i = 0; i < record->n_removed_guards; i++) {
		const Pb__GuardedAddress *a = record->removed_guards[i];
		const Pb__HttpRule rule = as_rule(a);
		unsigned kinds = find_lost_kinds(&rule, a->kinds, changed->sites, changed->n_sites);

		serves_any |= !is_unserved(record->removed_guards[i], changed);
		if (kinds != 0)
			visit(arg, &(struct lost_guard){NULL, &rule, guards_name(kinds),
							kinds == a->kinds});
	}
	if (!serves_any)
		return;
	Pb__Project *edited = store_tx_edit(tx, PB__KIND__KIND_PROJECT, record->id);

	msg_filter(edited->removed_guards, &edited->n_removed_guards, is_unserved, changed);
}
