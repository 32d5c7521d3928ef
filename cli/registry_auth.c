#include "cli/registry_auth.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/credential_helper.h"
#include "proto/image_name.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { N_DOCKER_HUB_KEYS = 3 };

/* The keys under which config.json may list Docker Hub. `docker login` uses the first. */
static const char *const docker_hub_keys[N_DOCKER_HUB_KEYS] = {"https://index.docker.io/v1/",
							       "docker.io", "index.docker.io"};

static char *config_path(void)
{
	const char *dir = getenv("DOCKER_CONFIG"), *home = getenv("HOME");

	if (!sw_is_empty(dir))
		return sw_asprintf("%s/config.json", dir);
	return sw_asprintf("%s/.docker/config.json", home != NULL ? home : "");
}

static const char *config_key_for_host(const char *host)
{
	return sw_streq(host, "docker.io") ? docker_hub_keys[0] : host;
}

/*
 * Returns the name of the registry's credential helper, or NULL. `inline_auth` is the registry's
 * "auth" value from config.json, or NULL.
 */
static const char *find_credential_helper(const json_t *config, const char *host,
					  const char *inline_auth)
{
	const json_t *helpers = json_object_get(config, "credHelpers");
	const char *helper = json_string_value(json_object_get(helpers, config_key_for_host(host))
						       ?: json_object_get(helpers, host));

	/*
	 * If credsStore is set, "auths" has an empty entry for each registry whose credentials are
	 * in that store.
	 */
	if (helper == NULL && sw_is_empty(inline_auth) &&
	    json_object_get(json_object_get(config, "auths"), config_key_for_host(host)) != NULL)
		helper = json_string_value(json_object_get(config, "credsStore"));
	return helper;
}

/* Returns the base64-encoded "user:password" that is stored inline in config.json, or NULL. */
static const char *find_inline_auth(const json_t *config, const char *host)
{
	const json_t *auths = json_object_get(config, "auths");
	sw_autofree char *url = sw_asprintf("https://%s", host);
	const char *auth = NULL;

	for (int k = 0; k < N_DOCKER_HUB_KEYS && auth == NULL && sw_streq(host, "docker.io"); k++)
		auth = json_string_value(
			json_object_get(json_object_get(auths, docker_hub_keys[k]), "auth"));
	if (auth == NULL)
		auth = json_string_value(json_object_get(json_object_get(auths, host), "auth"));
	if (auth == NULL)
		auth = json_string_value(json_object_get(json_object_get(auths, url), "auth"));
	return auth;
}

char *registry_auth_for_host(const char *host)
{
	sw_autofree char *path = config_path();
	json_t *config = json_load_file(path, 0, NULL);
	const char *auth = find_inline_auth(config, host),
		   *helper = find_credential_helper(config, host, auth);
	char *result = NULL;

	if (helper != NULL)
		result = credential_helper_get(helper, config_key_for_host(host));
	else if (!sw_is_empty(auth))
		result = sw_strdup(auth);
	json_decref(config);
	return result;
}

char *registry_auth_for_image(const char *image)
{
	sw_autofree char *host = image_registry_host(image);

	return registry_auth_for_host(host);
}

static int load_config(const char *path, json_t **ret, struct sw_error *err)
{
	json_error_t parse_error;

	*ret = sw_path_exists(path) ? json_load_file(path, 0, &parse_error) : json_object();
	if (json_is_object(*ret))
		return 0;
	json_decref(*ret);
	return sw_fail(err, SW_ECORRUPT, "%s is not valid JSON: fix or remove the file", path);
}

int registry_auth_save(const char *host, const char *auth, struct sw_error *err)
{
	sw_autofree char *path = config_path(),
			 *dir = sw_strndup(path, strlen(path) - strlen("/config.json"));
	json_t *config = NULL, *auths;
	char *text = NULL;
	int rc = sw_mkdir_p(dir, 0700, err);

	if (rc == 0)
		rc = load_config(path, &config, err);
	if (rc != 0)
		return rc;
	auths = json_object_get(config, "auths");
	if (!json_is_object(auths)) {
		auths = json_object();
		json_object_set_new(config, "auths", auths);
	}
	if (auth != NULL)
		json_object_set_new(auths, config_key_for_host(host),
				    json_pack("{s:s}", "auth", auth));
	else if (json_object_del(auths, config_key_for_host(host)) != 0)
		rc = sw_fail(err, SW_ENOTFOUND, "%s has no credentials for %s", path, host);
	if (rc == 0) {
		text = json_dumps(config, JSON_INDENT(8));
		rc = sw_write_file(path, text, strlen(text), 0600, err);
		explicit_bzero(text, strlen(text));
	}
	free(text);
	json_decref(config);
	return rc;
}
