/*
 * Reads and writes registry credentials in Docker's config.json. The file's "auths" object holds
 * credentials directly. Alternatively, a helper program can hold them: "credHelpers" names a helper
 * for each registry, and "credsStore" names the default helper.
 */
#include "cli/image/registry_auth.h"

#include "base/fs.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/record.h"
#include "base/str.h"
#include "cli/client/warning.h"
#include "cli/image/credential_helper.h"
#include "proto/image/registry_login.h"
#include "proto/image_name.h"

#include <jansson.h>
#include <stdatomic.h>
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
	return sw_streq(host, "docker.io") ? REGISTRY_DOCKER_HUB_SERVER : host;
}

/*
 * Returns every key under which "auths" may list the registry, in order of precedence. A key may
 * have a scheme and a path.
 */
static char **possible_keys(const json_t *config, const char *host)
{
	json_t *auths = json_object_get(config, "auths");
	char **keys = sw_strv_add(sw_strv_add(NULL, config_key_for_host(host)), host);

	for (void *it = json_object_iter(auths); it != NULL;
	     it = json_object_iter_next(auths, it)) {
		const char *key = json_object_iter_key(it);
		sw_autofree char *key_host = image_host_from_registry_url(key);

		if (*key != 0 && sw_streq(key_host, host))
			keys = sw_strv_add(keys, key);
	}
	return keys;
}

/* Returns the login that is stored inline in config.json, or NULL. The caller frees it. */
static char *find_inline_auth(const json_t *config, const char *host)
{
	sw_autostrv char **keys = possible_keys(config, host);

	for (char **key = keys; *key != NULL; key++) {
		const json_t *entry = json_object_get(json_object_get(config, "auths"), *key);
		const char *token = json_string_value(json_object_get(entry, "identitytoken"));
		const char *auth = json_string_value(json_object_get(entry, "auth"));

		if (!sw_is_empty(token))
			return credentials_encode(REGISTRY_IDENTITY_TOKEN_USER, token);
		if (!sw_is_empty(auth))
			return sw_strdup(auth);
	}
	return NULL;
}

/* Returns the name of the credential helper that holds the registry's credentials, or NULL. */
static const char *find_credential_helper(const json_t *config, const char *host)
{
	const json_t *helpers = json_object_get(config, "credHelpers");
	const char *helper = json_string_value(json_object_get(helpers, config_key_for_host(host))
						       ?: json_object_get(helpers, host));
	sw_autofree char *inline_auth = find_inline_auth(config, host);

	if (helper == NULL && inline_auth == NULL)
		helper = json_string_value(json_object_get(config, "credsStore"));
	return sw_is_empty(helper) ? NULL : helper;
}

/* The text is never quoted in the error, because it holds passwords. */
static int check_auth_variable(const json_t *config, struct sw_error *err)
{
	json_t *auths = json_object_get(config, "auths"), *entry;
	const char *registry;

	if (!json_is_object(config))
		return sw_fail(err, SW_EINVAL, "expected one JSON object");
	if (json_object_size(config) != (json_is_object(auths) ? 1 : 0))
		return sw_fail(err, SW_EINVAL, "expected only the object \"auths\" in it");
	json_object_foreach (auths, registry, entry) {
		const char *auth = json_string_value(json_object_get(entry, "auth"));

		if (sw_is_empty(auth) || json_object_size(entry) != 1)
			return sw_fail(err, SW_EINVAL, "expected only the key \"auth\" for %s",
				       registry);
	}
	return 0;
}

/* As in Docker, a variable with any mistake is ignored as a whole, and a key must match exactly. */
static char *find_auth_in_environment(const char *host)
{
	static atomic_flag has_warned = ATOMIC_FLAG_INIT;
	const char *text = getenv("DOCKER_AUTH_CONFIG");
	sw_autojson json_t *config = NULL;
	struct sw_error err;

	if (sw_is_empty(text))
		return NULL;
	config = json_loads(text, 0, NULL);
	if (check_auth_variable(config, &err) != 0) {
		if (!atomic_flag_test_and_set(&has_warned))
			cli_warn("ignoring DOCKER_AUTH_CONFIG: %s", err.msg);
		return NULL;
	}
	const json_t *entry =
		json_object_get(json_object_get(config, "auths"), config_key_for_host(host));
	const char *auth = json_string_value(json_object_get(entry, "auth"));

	return auth != NULL ? sw_strdup(auth) : NULL;
}

static char *find_auth_in_file(const char *host)
{
	sw_autofree char *path = config_path();
	sw_autojson json_t *config = NULL;
	struct sw_error err;
	const char *helper;

	if (sw_record_read_json(path, CONFIG_MAX_BYTES, &config, &err) == SW_EIO)
		cli_warn("could not get the credentials for %s: %s", host, err.msg);
	helper = find_credential_helper(config, host);
	if (helper != NULL)
		return credential_helper_get(helper, config_key_for_host(host));
	return find_inline_auth(config, host);
}

char *registry_auth_for_host(const char *host)
{
	char *auth = find_auth_in_environment(host);

	return auth != NULL ? auth : find_auth_in_file(host);
}

char *registry_auth_for_image(const char *image)
{
	sw_autofree char *host = image_registry_host(image);

	return registry_auth_for_host(host);
}

/* Reads config.json, or starts an empty one. The result always has an "auths" object. */
static int load_config(const char *path, json_t **ret, struct sw_error *err)
{
	sw_autojson json_t *config = NULL;
	int rc = sw_record_read_json(path, CONFIG_MAX_BYTES, &config, err);

	if (rc == SW_EIO)
		return rc;
	if (rc == SW_ECORRUPT)
		return sw_fail(err, rc, "%s is not valid JSON: fix or remove the file", path);
	if (rc == SW_ENOTFOUND)
		config = json_object();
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
	sw_wipe(text, strlen(text));
	return rc;
}

/* Removes the registry from "auths". Returns false if it was not listed. */
static bool remove_entries(json_t *config, const char *host)
{
	sw_autostrv char **keys = possible_keys(config, host);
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
	helper = find_credential_helper(config, host);
	if (helper != NULL) {
		rc = credential_helper_store(helper, key, user, password, err);
	} else {
		sw_autofree char *auth = credentials_encode(user, password);

		json_object_set_new(entry, "auth", json_string(auth));
		sw_wipe(auth, strlen(auth));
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
