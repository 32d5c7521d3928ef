#include "manager/scope/shared_middlewares.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/scope/owner.h"

#include <strings.h>

#define PREFIX     "traefik.http.middlewares."
#define SEPARATORS ", \t\r\n"

static bool list_has(const char *list, const char *name)
{
	while (*(list += strspn(list, SEPARATORS)) != 0) {
		size_t len = strcspn(list, SEPARATORS "@");

		if (len == strlen(name) && strncasecmp(list, name, len) == 0)
			return true;
		list += strcspn(list, SEPARATORS);
	}
	return false;
}

/* Both routers and chains have such a list. */
static bool labels_list(Pb__KeyValue *const *labels, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++) {
		const char *option = strrchr(labels[i]->key, '.');

		if (option != NULL && strcasecmp(option, ".middlewares") == 0 &&
		    list_has(labels[i]->value, name))
			return true;
	}
	return false;
}

static bool service_lists(const Pb__ServiceSpec *spec, const char *name)
{
	const Pb__ContainerSpec *c = spec->task != NULL ? spec->task->container : NULL;

	return labels_list(spec->labels, spec->n_labels, name) ||
	       (c != NULL && labels_list(c->labels, c->n_labels, name));
}

static bool is_listed_by_neighbor(const struct outside *o, const char *name)
{
	const struct store *store = store_tx_get_store(o->tx);
	struct store_iter it = {0};

	for (const struct store_object *s;
	     (s = store_next(store, PB__KIND__KIND_SERVICE, &it)) != NULL;) {
		if (!service_lists(((const Pb__Service *)s)->spec, name))
			continue;
		sw_autofree char *owner = owner_of_object(o->tx, PB__KIND__KIND_SERVICE, s);

		if (owner == NULL || !sw_streq(owner, o->project))
			return true;
	}
	return false;
}

void shared_middlewares_add(struct outside *o, const char *key)
{
	if (strncasecmp(key, PREFIX, strlen(PREFIX)) != 0)
		return;
	const char *start = key + strlen(PREFIX), *option = start + strcspn(start, ".");
	sw_autofree char *name = sw_strndup(start, (size_t)(option - start));
	bool may_lead_to_login = strcasecmp(option, ".forwardauth.address") == 0 ||
				 strcasecmp(option, ".chain.middlewares") == 0;

	if (!may_lead_to_login || !is_listed_by_neighbor(o, name))
		return;
	struct outside_use *use = outside_add(
		o, "labels", false, "the middleware %s of another project's routes", name);

	/* Whoever lists a middleware that is already defined has chosen that definition. */
	use->is_kept_if_held = true;
}
