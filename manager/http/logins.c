#include "manager/http/logins.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/http/site.h"
#include "proto/condition/task.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/route/http_auth.h"

#include <strings.h>

static bool has_label(const Pb__ServiceSpec *spec, const char *key, const char *value)
{
	return sw_streq(msg_kv_get(spec->labels, spec->n_labels, key) ?: "", value);
}

static bool answers_to(const Pb__Service *s, const char *project, const char *host)
{
	if (s == NULL || s->spec == NULL || s->removing || s->one_off ||
	    !has_label(s->spec, STACK_LABEL, project))
		return false;
	const Pb__TaskSpec *task = s->spec->task;

	for (size_t i = 0; task != NULL && i < task->n_networks; i++)
		for (size_t k = 0; k < task->networks[i]->n_aliases; k++)
			if (sw_streq(task->networks[i]->aliases[k], host))
				return true;
	return has_label(s->spec, CONTAINER_NAME_LABEL, host);
}

/* A deploy's warnings are written before its services are stored, so those come first. */
static const Pb__Service *find_by_alias(const struct store_tx *tx, const char *project,
					const char *host)
{
	const struct store *store = store_tx_get_store(tx);
	const struct store_object *stack = store_find_by_name(store, PB__KIND__KIND_STACK, project);
	struct store_iter changed = {0}, stored = {0};
	const struct store_object *o;
	uint64_t id;

	while (store_tx_next_changed_object(tx, PB__KIND__KIND_SERVICE, &changed, &id, &o))
		if (answers_to((const Pb__Service *)o, project, host))
			return (const Pb__Service *)o;
	for (const Pb__Service *s;
	     stack != NULL && (s = store_next_stack_service(store, stack->id, &stored)) != NULL;)
		if (answers_to(store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id), project, host))
			return s;
	return NULL;
}

char *logins_name_authenticator(const struct store_tx *tx, const char *project, const char *host)
{
	if (*project == 0)
		return sw_strdup(host);
	sw_autofree char *by_key = sw_asprintf("%s_%s", project, host);
	const Pb__Service *s = store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, by_key);

	/* Project names may contain underscores, so a neighbor could have a service with this name. */
	if (s == NULL || !has_label(s->spec, STACK_LABEL, project))
		s = find_by_alias(tx, project, host);
	return sw_strdup(s != NULL ? s->spec->name : host);
}

const Pb__Service *logins_find_authenticator(const struct store_tx *tx, const char *name,
					     struct sw_error *err)
{
	const Pb__Service *s = store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, name);

	if (s == NULL || s->removing || s->one_off) {
		sw_fail(err, SW_ENOTFOUND,
			"its authenticator %.128s is no service of this cluster: deploy that, or "
			"correct the URL, whose host is a service of the same file, or the full "
			"name "
			"of another project's, such as sso_login",
			name);
		return NULL;
	}
	const char *obstacle = site_find_obstacle(tx, s->spec);

	if (obstacle == NULL)
		return s;
	sw_fail(err, SW_EPRECOND, "its authenticator is %s, but %s", name, obstacle);
	return NULL;
}

static void connect_rule(const struct store_tx *tx, Pb__HttpSite *site, Pb__HttpRule *rule)
{
	struct sw_error err;
	const Pb__Service *s = logins_find_authenticator(tx, rule->auth->service, &err);

	rule->auth->service_id = s != NULL ? s->id : 0;
	if (s == NULL)
		site_add_problem(site, "%s%s is closed: %s", rule->host, rule->path, err.msg);
}

static void add_once(char ***names, const char *name)
{
	for (char **known = *names; known != NULL && *known != NULL; known++)
		if (strcasecmp(*known, name) == 0)
			return;
	*names = sw_strv_add(*names, name);
}

void logins_complete_site(const struct store_tx *tx, Pb__HttpSite *site)
{
	sw_autostrv char **trusted = NULL;

	for (size_t i = 0; i < site->n_rules && sw_strv_len(trusted) <= HTTP_AUTH_HEADERS_MAX;
	     i++) {
		const Pb__HttpAuth *auth = site->rules[i]->auth;

		if (auth == NULL)
			continue;
		connect_rule(tx, site, site->rules[i]);
		for (size_t k = 0; k < auth->n_headers; k++)
			add_once(&trusted, auth->headers[k]);
	}
	if (sw_strv_len(trusted) > HTTP_AUTH_HEADERS_MAX) {
		site_refuse_all(site);
		site_add_problem(
			site, "no route is served: their authenticators give more than %d headers",
			HTTP_AUTH_HEADERS_MAX);
	}
	/* The application can't tell by which route a request has come, so none may let these in. */
	for (size_t i = 0; i < site->n_rules; i++) {
		Pb__HttpRule *rule = site->rules[i];

		if (rule->action != PB__HTTP_ACTION__ACTION_FORWARD)
			continue;
		for (char **name = trusted; name != NULL && *name != NULL; name++)
			msg_add_str(&rule->reserved_headers, &rule->n_reserved_headers, *name);
	}
}

char *logins_find_outage(const struct store *store, const Pb__HttpRule *rule)
{
	const Pb__HttpAuth *auth = rule->auth;
	struct store_iter it = {0};
	const char *closed = NULL;
	bool is_coming = false;

	if (auth == NULL || auth->service_id == 0) /* the site has a problem for the latter */
		return NULL;
	for (const Pb__Task *t;
	     (t = store_next_service_task(store, auth->service_id, &it)) != NULL;) {
		if (!task_counts_as_replica(t) || task_is_stopped(t))
			continue;
		if (task_closed_port(t) != NULL &&
		    task_closed_port_number(t) == http_auth_port(auth))
			closed = task_closed_port(t);
		else
			is_coming = true;
	}
	if (is_coming)
		return NULL;
	if (closed != NULL)
		return sw_asprintf(
			"its login at %s does not answer, so check the port in that URL: "
			"in %s, %s",
			auth->url, auth->service, closed);
	return sw_asprintf("its authenticator %s has no running task, so no visitor can pass: "
			   "start that service",
			   auth->service);
}
