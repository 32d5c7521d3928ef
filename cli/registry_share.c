#include "cli/registry_share.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/registry_auth.h"
#include "proto/image_name.h"
#include "proto/msg.h"

#include <string.h>

int registry_send_credentials_to_cluster(struct cli *cli, const char *host, struct sw_error *err)
{
	Pb__RegistrySetRequest req = PB__REGISTRY_SET_REQUEST__INIT;
	Pb__RegistrySpec spec = PB__REGISTRY_SPEC__INIT;
	sw_autofree char *auth = registry_auth_for_host(host);
	Pb__IdReply *reply = NULL;
	struct client *c;
	int rc;

	if (auth == NULL)
		return 0;
	rc = cli_get_client(cli, &c, err);
	if (rc != 0)
		return rc;
	spec.name = (char *)host;
	spec.auth = auth;
	req.spec = &spec;
	rc = client_call(c, METHOD_RegistrySet, &req.base, &reply, err);
	msg_free(reply != NULL ? &reply->base : NULL);
	explicit_bzero(auth, strlen(auth));
	return rc;
}

int registry_send_credentials_for_images(struct cli *cli, char *const *images, size_t n_images,
					 struct sw_error *err)
{
	sw_autostrv char **hosts = NULL;
	int rc = 0;

	for (size_t i = 0; i < n_images; i++) {
		sw_autofree char *host = image_registry_host(images[i]);

		if (!sw_strv_has(hosts, host))
			hosts = sw_strv_add(hosts, host);
	}
	for (size_t i = 0; rc == 0 && hosts != NULL && hosts[i] != NULL; i++)
		rc = registry_send_credentials_to_cluster(cli, hosts[i], err);
	return rc;
}
