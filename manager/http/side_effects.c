#include "manager/http/side_effects.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/http/lost_guards.h"
#include "manager/http/outcome.h"
#include "manager/http/site.h"
#include "proto/msg.h"

enum { WARNINGS_MAX = 10 };

struct findings {
	char **texts;
	bool has_more;
};

struct survey {
	struct site_context context;
	struct findings closed;
};

static void survey_fini(struct survey *survey)
{
	site_context_fini(&survey->context);
	sw_strv_free(survey->closed.texts);
}

/* Most routes have a rule for each scheme, so the same text often comes twice. */
static void note(struct findings *findings, char *owned_text)
{
	sw_autofree char *text = owned_text;

	if (sw_strv_has(findings->texts, text))
		return;
	if (sw_strv_len(findings->texts) < WARNINGS_MAX)
		findings->texts = sw_strv_add(findings->texts, text);
	else
		findings->has_more = true;
}

static bool could_affect_others(const struct store_tx *tx, const Pb__Service *before,
				const Pb__Service *after)
{
	const Pb__Cluster *cluster = cluster_after(tx);
	bool is_new_or_goes = before == NULL || after == NULL || after->removing;

	if (site_context_depends_on(cluster, before) || site_context_depends_on(cluster, after)) {
		if (is_new_or_goes || !traefik_labels_are_equal(before->spec, after->spec))
			return true;
	}
	if (before == NULL || before->removing)
		return false;
	const Pb__HttpSite *site = store_http_site(store_tx_get_store(tx), before->id);
	bool is_authenticator = site != NULL && site->n_auth_ports > 0;

	return is_authenticator &&
	       (is_new_or_goes || !msg_equal(&before->spec->base, &after->spec->base));
}

const Pb__Service *side_effects_find_cause(const struct store_tx *tx)
{
	struct store_iter it = {0};

	for (struct store_change c; store_tx_next_change(tx, PB__KIND__KIND_SERVICE, &it, &c);) {
		const Pb__Service *before = (const Pb__Service *)c.old;
		const Pb__Service *after = (const Pb__Service *)c.new;

		if (could_affect_others(tx, before, after))
			return after ?: before;
	}
	return NULL;
}

static bool lets_visitors_pass(const Pb__HttpRule *rule)
{
	bool lacks_authenticator = rule->auth != NULL && rule->auth->service_id == 0;

	return rule->action == PB__HTTP_ACTION__ACTION_FORWARD && !lacks_authenticator;
}

/* `service` is the name of the rule's service, or NULL if the reader may not learn of it. */
static void compare_rule(struct survey *survey, const Pb__HttpRule *old, Pb__HttpSite *after,
			 const char *service)
{
	sw_autofree char *route =
		service != NULL ? sw_asprintf("%s%s of service %s", old->host, old->path, service)
				: sw_strdup("a route of another project");
	/* A refusal may have another scheme than the rule that it replaces. */
	const Pb__HttpRule *heir = lost_guards_find_heir(old, old->secure, &after, 1)
					   ?: lost_guards_find_heir(old, !old->secure, &after, 1);

	if (heir == NULL || !lets_visitors_pass(old))
		return;
	if (heir->action == PB__HTTP_ACTION__ACTION_REFUSE)
		note(&survey->closed,
		     sw_asprintf("%s closes, because it depends on Traefik's labels that have now "
				 "changed or gone: to open it again, put them back as they were",
				 route));
	else if (heir->auth != NULL && heir->auth->service_id == 0)
		note(&survey->closed,
		     sw_asprintf("%s closes, because its authenticator %s can't be asked any more: "
				 "it opens again when that service is back",
				 route, heir->auth->service));
}

static void report(const struct findings *findings, char ***warnings, size_t *n_warnings)
{
	for (char **text = findings->texts; text != NULL && *text != NULL; text++)
		msg_add_str(warnings, n_warnings, *text);
	if (findings->has_more)
		msg_add_str(warnings, n_warnings,
			    "more routes close too: \"swarmctl http ls\" lists all routes");
}

void side_effects_add_warnings(const struct store_tx *tx, bool hides_neighbors, char ***warnings,
			       size_t *n_warnings)
{
	const Pb__Service *cause = side_effects_find_cause(tx);

	/* The rest reads every service, which an ordinary change must not cost. */
	if (cause == NULL)
		return;
	sw_auto(survey) struct survey survey = {
		.context = {.tx = tx, .cluster = cluster_after(tx)}};
	struct service_iter contributors = {0}, users = {0};

	for (const Pb__Service *s; (s = next_service(tx, &contributors)) != NULL;)
		site_context_add(&survey.context, s);
	for (const Pb__Service *s; (s = next_service(tx, &users)) != NULL;) {
		const Pb__HttpSite *before = store_http_site(store_tx_get_store(tx), s->id);

		/* A service that is itself changed gets its warnings from http_add_warnings. */
		if (before == NULL || store_tx_changes_object(tx, PB__KIND__KIND_SERVICE, s->id))
			continue;
		sw_automsg Pb__HttpSite *after = site_new(&survey.context, s->spec);
		bool is_in_same_project = s->stack_id != 0 && s->stack_id == cause->stack_id;
		const char *name = is_in_same_project || !hides_neighbors ? s->spec->name : NULL;

		for (size_t i = 0; i < before->n_rules; i++)
			compare_rule(&survey, before->rules[i], after, name);
	}
	report(&survey.closed, warnings, n_warnings);
}
