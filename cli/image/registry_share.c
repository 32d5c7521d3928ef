#include "cli/image/registry_share.h"

#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/image/registry_auth.h"
#include "proto/image/registry_login.h"
#include "proto/image_name.h"
#include "proto/msg.h"

#include <string.h>

static int store_login(struct client *c, const char *name, char *auth, struct sw_error *err)
{
	Pb__RegistrySetRequest req = PB__REGISTRY_SET_REQUEST__INIT;
	Pb__RegistrySpec spec = PB__REGISTRY_SPEC__INIT;
	sw_automsg Pb__IdReply *reply = NULL;

	spec.name = (char *)name;
	spec.auth = auth;
	req.spec = &spec;
	return client_call(c, METHOD_RegistrySet, &req.base, &reply, err);
}

/* Stores the user's login for `host` under each of the `names` that belongs to that host. */
static int share_login(struct client *c, const char *host, char *const *names, struct sw_error *err)
{
	sw_autofree char *auth = registry_auth_for_host(host);
	int rc = 0;

	if (auth == NULL)
		return 0;
	for (; rc == 0 && names != NULL && *names != NULL; names++) {
		const char *path = sw_skip_prefix(*names, host);

		if (path != NULL && (*path == 0 || *path == '/'))
			rc = store_login(c, *names, auth, err);
	}
	sw_wipe(auth, strlen(auth));
	return rc;
}

int registry_send_credentials_to_cluster(struct client *c, const char *host, struct sw_error *err)
{
	return share_login(c, host, (char *[]){(char *)host, NULL}, err);
}

int registry_send_credentials_for_images(struct client *c, char *const *images, size_t n_images,
					 struct sw_error *err)
{
	sw_autostrv char **hosts = NULL, **repositories = NULL;
	int rc = 0;

	for (size_t i = 0; i < n_images; i++) {
		sw_autofree char *host = image_registry_host(images[i]);
		sw_autofree char *repository = registry_login_repository(images[i]);

		if (!sw_strv_has(hosts, host))
			hosts = sw_strv_add(hosts, host);
		if (!sw_strv_has(repositories, repository))
			repositories = sw_strv_add(repositories, repository);
	}
	for (size_t i = 0; rc == 0 && hosts != NULL && hosts[i] != NULL; i++)
		rc = share_login(c, hosts[i], repositories, err);
	return rc;
}
