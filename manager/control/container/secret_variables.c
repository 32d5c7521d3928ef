#include "manager/control/container/secret_variables.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/operator/rights.h"
#include "proto/container/secret_env.h"
#include "proto/msg.h"

enum { NAMES_MAX_BYTES = 400 };

static bool may_learn_of_content(const struct control *c)
{
	return c->writer == NULL || !c->writer->is_read_only;
}

/* Returns the next service whose container is new or changed, and has secrets as variables. */
static const Pb__ServiceSpec *next_affected(const struct store_tx *tx, struct store_iter *it)
{
	struct store_change change;

	while (store_tx_next_change(tx, PB__KIND__KIND_SERVICE, it, &change)) {
		const Pb__Service *old = (const Pb__Service *)change.old;
		const Pb__Service *new = (const Pb__Service *)change.new;

		if (new == NULL || new->removing)
			continue;
		const Pb__ContainerSpec *container = new->spec->task->container;

		if (!secret_env_is_used(container))
			continue;
		if (old == NULL || !msg_equal(&old->spec->task->container->base, &container->base))
			return new->spec;
	}
	return NULL;
}

static int read_variables(const struct store_tx *tx, const Pb__ContainerSpec *container,
			  struct secret_env *env, struct sw_error *err)
{
	for (size_t i = 0; i < container->n_secrets; i++) {
		const Pb__FileRef *ref = container->secrets[i];

		if (!ref->as_env)
			continue;
		const Pb__Secret *secret = store_tx_get(tx, PB__KIND__KIND_SECRET, ref->object_id);

		if (secret == NULL)
			return sw_fail(err, SW_ENOTFOUND, "no such secret: %s", ref->name);
		if (secret_env_add(env, ref, secret->spec, err) != 0)
			return SW_EINVAL;
	}
	return 0;
}

int secret_variables_check_tx(const struct control *c, const struct store_tx *tx,
			      struct sw_error *err)
{
	struct store_iter it = {0};

	if (!may_learn_of_content(c))
		return 0;
	for (const Pb__ServiceSpec *s; (s = next_affected(tx, &it)) != NULL;) {
		sw_auto(secret_env) struct secret_env env = {0};

		if (read_variables(tx, s->task->container, &env, err) != 0)
			return sw_wrap(err, "service %s", s->name);
	}
	return 0;
}

/* The names are taken from the spec, where anybody can read them already. */
static void list_overridden(const Pb__ContainerSpec *container, const struct secret_env *env,
			    struct sw_buf *names)
{
	for (size_t i = 0; i < container->n_env; i++) {
		const char *entry = container->env[i];
		sw_autofree char *name = sw_strndup(entry, strcspn(entry, "="));
		bool has_value = strchr(entry, '=') != NULL;

		if (has_value && sw_strmap_has(&env->values, name))
			sw_buf_addf(names, "%s%.60s", names->len > 0 ? ", " : "", name);
	}
}

/* `container` may have had the variables in an earlier version, or have them now. */
static bool warn_of_plain_values(const Pb__ServiceSpec *s, const Pb__ContainerSpec *container,
				 const struct secret_env *env, char ***warnings, size_t *n_warnings)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(NAMES_MAX_BYTES);
	char *text;

	list_overridden(container, env, &names);
	if (names.len == 0)
		return false;
	const char *more = names.overflow ? " and more" : "";

	if (container == s->task->container)
		text = sw_asprintf("service %s: x-secret-env overrides %s%s from its "
				   "environment, whose values anybody who inspects the "
				   "service can still read",
				   s->name, sw_buf_str(&names), more);
	else
		text = sw_asprintf(
			"service %s: its earlier versions have %s%s in their environment, "
			"where anybody who inspects the service can still read it: change any "
			"password that was there",
			s->name, sw_buf_str(&names), more);
	msg_add(warnings, n_warnings, text);
	return true;
}

void secret_variables_add_warnings(const struct control *c, const struct store_tx *tx,
				   char ***warnings, size_t *n_warnings)
{
	struct store_iter it = {0};

	if (!may_learn_of_content(c))
		return;
	for (const Pb__ServiceSpec *s; (s = next_affected(tx, &it)) != NULL;) {
		sw_auto(secret_env) struct secret_env env = {0};
		struct sw_error reported_by_check;

		if (read_variables(tx, s->task->container, &env, &reported_by_check) != 0 ||
		    warn_of_plain_values(s, s->task->container, &env, warnings, n_warnings))
			continue;
		/* A rollback needs the earlier versions whole, so their values can't be erased. */
		const Pb__Service *old = (const Pb__Service *)store_find_by_name(
			store_tx_get_store(tx), PB__KIND__KIND_SERVICE, s->name);

		if (old != NULL)
			warn_of_plain_values(s, old->spec->task->container, &env, warnings,
					     n_warnings);
	}
}
