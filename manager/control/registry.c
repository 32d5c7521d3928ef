/*
 * Stores and removes registry credentials. Each host and each repository has at most one login.
 * Each ctl_tx_for_* function builds the transaction for one RPC method.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/image/registry_login.h"
#include "proto/msg.h"

#include <string.h>

enum { MAX_HOST_LEN = 255, MAX_PATH_LEN = 255 };
enum { MAX_AUTH_LEN = 16 * 1024 }; /* some cloud registries issue long tokens */

static int check_registry_spec(const Pb__RegistrySpec *spec, struct sw_error *err)
{
	sw_autofree char *decoded = NULL;
	size_t len;

	if (spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no spec");
	len = strspn(spec->name,
		     "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-:[]_");
	if (len > MAX_HOST_LEN)
		return sw_fail(err, SW_EINVAL, "the registry's name is longer than %d bytes",
			       MAX_HOST_LEN);
	if (len > 0 && spec->name[len] == '/') {
		const char *path = spec->name + len + 1;

		len = strspn(path, "abcdefghijklmnopqrstuvwxyz0123456789._-/");
		if (len == 0 || len > MAX_PATH_LEN || path[len] != 0)
			return sw_fail(
				err, SW_EINVAL,
				"repository \"%.80s\": expected HOST/PATH, with a lowercase path",
				spec->name);
	} else if (len == 0 || spec->name[len] != 0) {
		return sw_fail(err, SW_EINVAL, "registry \"%.80s\": expected HOST or HOST:PORT",
			       spec->name);
	}
	if (strlen(spec->auth) > MAX_AUTH_LEN)
		return sw_fail(
			err, SW_EINVAL,
			"the credentials for registry %s are too long (%zu bytes; the limit is %d)",
			spec->name, strlen(spec->auth), MAX_AUTH_LEN);
	decoded = sw_unbase64(spec->auth, &len);
	if (decoded == NULL || memchr(decoded, ':', len) == NULL || decoded[0] == ':')
		return sw_fail(err, SW_EINVAL,
			       "the credentials for registry %s are not USER:PASSWORD in base64",
			       spec->name);
	explicit_bzero(decoded, len);
	return 0;
}

int ctl_tx_for_registry_set(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__RegistrySpec *spec = ((const Pb__RegistrySetRequest *)m)->spec;
	const Pb__Registry *old;
	Pb__Registry *registry;
	uint64_t id;
	int rc = check_registry_spec(spec, err);

	if (rc != 0)
		return rc;
	if (ctl_find_by_name(tx, PB__KIND__KIND_REGISTRY, spec->name, &id) == 0) {
		old = store_tx_get(tx, PB__KIND__KIND_REGISTRY, id);
		((Pb__IdReply *)reply)->id = id;
		if (!sw_streq(old->spec->auth, spec->auth)) {
			registry = store_tx_edit(tx, PB__KIND__KIND_REGISTRY, id);
			msg_set_str(&registry->spec->auth, spec->auth);
		}
		return 0;
	}
	registry = sw_new(Pb__Registry);
	pb__registry__init(registry);
	registry->id = ctl_new_id(c);
	registry->spec = msg_clone_of(Pb__RegistrySpec, spec);
	((Pb__IdReply *)reply)->id = registry->id;
	store_tx_create(tx, PB__KIND__KIND_REGISTRY, registry);
	return 0;
}

/* Removes the logins of the host and of its repositories. Returns the ID of one of them, or 0. */
static uint64_t remove_logins_of_host(const struct store *store, struct store_tx *tx,
				      const char *host)
{
	struct store_iter it = {0};
	uint64_t id = 0;

	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_REGISTRY, &it)) != NULL;) {
		const char *name = ((const Pb__Registry *)object)->spec->name;

		if (strcspn(name, "/") == strlen(host) && sw_skip_prefix(name, host) != NULL) {
			id = object->id;
			store_tx_remove(tx, PB__KIND__KIND_REGISTRY, id);
		}
	}
	return id;
}

int ctl_tx_for_registry_remove(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			       ProtobufCMessage *reply, struct sw_error *err)
{
	const struct store_object *object;
	const char *ref = ((const Pb__Ref *)m)->ref;
	int rc;

	((Pb__IdReply *)reply)->id = remove_logins_of_host(c->env.store, tx, ref);
	if (((Pb__IdReply *)reply)->id != 0)
		return 0;
	rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_REGISTRY, ref, &object, err);
	if (rc != 0)
		return rc;
	((Pb__IdReply *)reply)->id = object->id;
	store_tx_remove(tx, PB__KIND__KIND_REGISTRY, object->id);
	return 0;
}
