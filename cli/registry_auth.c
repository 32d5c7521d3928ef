/*
 * Reads and writes registry credentials in Docker's config.json. The file's "auths" object holds
 * credentials directly. Alternatively, a helper program can hold them: "credHelpers" names a helper
 * for each registry, and "credsStore" names the default helper.
 */
#include "cli/registry_auth.h"

#include "base/fs.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/credential_helper.h"
#include "proto/image_name.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CONFIG_MAX_BYTES = 16 << 20 };

static char *config_path(void)
{
	const char *dir = getenv("DOCKER_CONFIG"), *home = getenv("HOME");

	if (!sw_is_empty(dir))
		return sw_asprintf("%s/config.json", dir);
	return sw_asprintf("%s/.docker/config.json", home != NULL ? home : "");
}

/* Returns the key that `docker login` uses for the registry. */
static const char *config_key_for_host(const char *host)
{
	return sw_streq(host, "docker.io") ? "https://index.docker.io/v1/" : host;
}

/* Returns every key under which "auths" may list the registry, in order of precedence. */
static char **possible_keys(const char *host)
{
	sw_autofree char *url = sw_asprintf("https://%s", host);
	char **keys = sw_strv_add(NULL, config_key_for_host(host));

	if (sw_streq(host, "docker.io"))
		keys = sw_strv_add(sw_strv_add(keys, host), "index.docker.io");
	return sw_strv_add(keys, url);
}

/* Returns the base64-encoded "user:password" that is stored inline in config.json, or NULL. */
static const char *find_inline_auth(const json_t *config, const char *host)
{
	const json_t *auths = json_object_get(config, "auths");
	sw_autostrv char **keys = possible_keys(host);
	const char *auth = NULL;

	for (char **key = keys; auth == NULL && *key != NULL; key++)
		auth = json_string_value(json_object_get(json_object_get(auths, *key), "auth"));
	return auth;
}

/* Returns the name of the credential helper that holds the registry's credentials, or NULL. */
static const char *find_credential_helper(const json_t *config, const char *host)
{
	const json_t *helpers = json_object_get(config, "credHelpers");
	const char *helper = json_string_value(json_object_get(helpers, config_key_for_host(host))
						       ?: json_object_get(helpers, host));

	/* An empty entry in "auths" means that the default helper has the credentials. */
	if (helper == NULL && sw_is_empty(find_inline_auth(config, host)) &&
	    json_object_get(json_object_get(config, "auths"), config_key_for_host(host)) != NULL)
		helper = json_string_value(json_object_get(config, "credsStore"));
	return sw_is_empty(helper) ? NULL : helper;
}

char *registry_auth_for_host(const char *host)
{
	sw_autofree char *path = config_path();
	json_t *config = json_load_file(path, 0, NULL);
	const char *auth = find_inline_auth(config, host),
		   *helper = find_credential_helper(config, host);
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

/* Reads config.json, or starts an empty one. The result always has an "auths" object. */
static int load_config(const char *path, json_t **ret, struct sw_error *err)
{
	sw_autofree char *text = NULL;
	sw_autojson json_t *config = NULL;
	int rc = sw_read_file(path, CONFIG_MAX_BYTES, &text, NULL, err);

	if (rc != 0 && rc != SW_ENOTFOUND)
		return rc;
	config = rc == 0 ? json_loads(text, 0, NULL) : json_object();
	if (!json_is_object(config))
		return sw_fail(err, SW_ECORRUPT, "%s is not valid JSON: fix or remove the file",
			       path);
	if (!json_is_object(json_object_get(config, "auths")))
		json_object_set_new(config, "auths", json_object());
	*ret = take_ptr(&config);
	return 0;
}

static int save_config(const char *path, const json_t *config, struct sw_error *err)
{
	sw_autofree char *dir = sw_strndup(path, strlen(path) - strlen("/config.json"));
	sw_autofree char *text = json_dumps(config, JSON_INDENT(8));
	int rc = sw_mkdir_p(dir, 0700, err);

	if (rc == 0)
		rc = sw_write_file(path, text, strlen(text), 0600, err);
	explicit_bzero(text, strlen(text));
	return rc;
}

/* Removes the registry from "auths". Returns false if it was not listed. */
static bool remove_entries(json_t *config, const char *host)
{
	sw_autostrv char **keys = possible_keys(host);
	bool was_listed = false;

	for (char **key = keys; *key != NULL; key++)
		was_listed |= json_object_del(json_object_get(config, "auths"), *key) == 0;
	return was_listed;
}

int registry_auth_save(const char *host, const char *user, const char *password,
		       struct sw_error *err)
{
	sw_autofree char *path = config_path();
	sw_autojson json_t *config = NULL, *entry = json_object();
	const char *key = config_key_for_host(host), *helper;
	int rc = load_config(path, &config, err);

	if (rc != 0)
		return rc;
	remove_entries(config, host);
	json_object_set(json_object_get(config, "auths"), key, entry);
	/*
	 * This call must come after the empty entry has been added, or it would not find the
	 * default helper.
	 */
	helper = find_credential_helper(config, host);
	if (helper != NULL) {
		rc = credential_helper_store(helper, key, user, password, err);
	} else {
		sw_autofree char *auth = credentials_encode(user, password);

		json_object_set_new(entry, "auth", json_string(auth));
		explicit_bzero(auth, strlen(auth));
	}
	return rc != 0 ? rc : save_config(path, config, err);
}

int registry_auth_remove(const char *host, struct sw_error *err)
{
	sw_autofree char *path = config_path();
	sw_autojson json_t *config = NULL;
	const char *helper;
	int rc = load_config(path, &config, err);

	if (rc != 0)
		return rc;
	helper = find_credential_helper(config, host);
	if (!remove_entries(config, host) && helper == NULL)
		return sw_fail(err, SW_ENOTFOUND, "%s has no credentials for %s", path, host);
	if (helper != NULL)
		rc = credential_helper_erase(helper, config_key_for_host(host), err);
	return rc != 0 ? rc : save_config(path, config, err);
}
