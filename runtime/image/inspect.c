/* Describes an image in the JSON formats of `docker image inspect` and `docker history`. */
#include "runtime/image/inspect.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"

#include <jansson.h>
#include <string.h>

static json_t *string_array_json(char *const *list)
{
	json_t *array = json_array();

	for (size_t i = 0; list != NULL && list[i] != NULL; i++)
		json_array_append_new(array, json_string(list[i]));
	return array;
}

static json_t *string_array_json_or_null(char *const *list)
{
	return list != NULL ? string_array_json(list) : json_null();
}

/*
 * Converts "key=value" strings to an object; a string without "=" becomes a key whose value is "".
 */
static json_t *key_value_json(char *const *list)
{
	json_t *object = json_object();

	for (size_t i = 0; list != NULL && list[i] != NULL; i++) {
		const char *key_end = strchrnul(list[i], '=');
		sw_autofree char *key = sw_strndup(list[i], (size_t)(key_end - list[i]));

		json_object_set_new(object, key, json_string(*key_end == '=' ? key_end + 1 : ""));
	}
	return object;
}

/* Converts a list to Docker's representation of a set, such as {"80/tcp": {}}. */
static json_t *string_set_json(char *const *list)
{
	json_t *object = json_object();

	for (size_t i = 0; list != NULL && list[i] != NULL; i++)
		json_object_set_new(object, list[i], json_object());
	return object;
}

static json_t *string_json_or_empty(const char *s)
{
	return json_string(s != NULL ? s : "");
}

/* Durations are in nanoseconds, as in Docker's JSON output. Unset durations are omitted. */
static json_t *health_json(const struct img_config *c)
{
	const struct {
		const char *key;
		uint64_t ms;
	} durations[] = {{"Interval", c->health_interval_ms},
			 {"Timeout", c->health_timeout_ms},
			 {"StartPeriod", c->health_start_period_ms},
			 {"StartInterval", c->health_start_interval_ms}};
	json_t *object = json_object();

	json_object_set_new(object, "Test", string_array_json(c->health_test));
	for (size_t i = 0; i < SW_COUNT(durations); i++)
		if (durations[i].ms > 0)
			json_object_set_new(object, durations[i].key,
					    json_integer((json_int_t)durations[i].ms * 1000000));
	if (c->health_retries > 0)
		json_object_set_new(object, "Retries", json_integer(c->health_retries));
	return object;
}

static json_t *config_json(const struct img_config *c)
{
	json_t *object = json_object();

	json_object_set_new(object, "User", string_json_or_empty(c->user));
	json_object_set_new(object, "ExposedPorts", string_set_json(c->ports));
	json_object_set_new(object, "Env", string_array_json(c->env));
	json_object_set_new(object, "Cmd", string_array_json_or_null(c->cmd));
	json_object_set_new(object, "Volumes", string_set_json(c->volumes));
	json_object_set_new(object, "WorkingDir", string_json_or_empty(c->workdir));
	json_object_set_new(object, "Entrypoint", string_array_json_or_null(c->entrypoint));
	json_object_set_new(object, "Labels", key_value_json(c->labels));
	if (c->stop_signal != NULL)
		json_object_set_new(object, "StopSignal", json_string(c->stop_signal));
	if (c->health_test != NULL)
		json_object_set_new(object, "Healthcheck", health_json(c));
	return object;
}

char *img_image_json(const struct img_image *image)
{
	json_t *object = json_object(), *rootfs = json_object(), *digests = json_array();
	char time_buf[32];
	char *out;

	json_object_set_new(object, "Id", json_string(image->id));
	json_object_set_new(object, "RepoTags", string_array_json(image->names));
	if (image->digest != NULL && image->digest[0] != 0)
		json_array_append_new(digests, json_string(image->digest));
	json_object_set_new(object, "RepoDigests", digests);
	json_object_set_new(object, "Created", string_json_or_empty(image->config.created));
	json_object_set_new(object, "Author", string_json_or_empty(image->config.author));
	json_object_set_new(object, "Comment", string_json_or_empty(image->config.comment));
	json_object_set_new(object, "Added",
			    json_string(sw_time_rfc3339(image->added_ms, time_buf)));
	json_object_set_new(object, "Config", config_json(&image->config));
	json_object_set_new(object, "Architecture",
			    string_json_or_empty(image->config.platform.arch));
	json_object_set_new(object, "Os", string_json_or_empty(image->config.platform.os));
	json_object_set_new(object, "Size", json_integer((json_int_t)image->size));
	json_object_set_new(rootfs, "Type", json_string("layers"));
	json_object_set_new(rootfs, "Layers", string_array_json(image->config.diff_ids));
	json_object_set_new(object, "RootFS", rootfs);
	out = json_dumps(object, JSON_INDENT(4));
	json_decref(object);
	return out;
}

int img_history_json(struct img_store *s, const char *name, char **ret, struct sw_error *err)
{
	sw_autofree char *config = NULL, *manifest = NULL;
	struct img_image *image = NULL;
	json_t *parsed_config, *config_history, *history = json_array();
	size_t config_len, manifest_len, layer_index = 0;
	int rc = img_store_get(s, name, &image, err);

	if (rc == 0)
		rc = img_store_get_config_and_manifest(s, image->id, &config, &config_len,
						       &manifest, &manifest_len, err);
	parsed_config = rc == 0 ? img_json_load(config, config_len, 0, NULL) : NULL;
	config_history = json_object_get(parsed_config, "history");
	if (json_array_size(config_history) > IMG_LIST_MAX)
		rc = sw_fail(err, SW_ETOOBIG,
			     "the image's history has %zu entries; at most %d can be shown",
			     json_array_size(config_history), IMG_LIST_MAX);
	for (size_t i = 0; rc == 0 && i < json_array_size(config_history); i++) {
		json_t *entry = json_array_get(config_history, i);
		const char *created_by = json_string_value(json_object_get(entry, "created_by"));
		const char *created = json_string_value(json_object_get(entry, "created"));
		const char *comment = json_string_value(json_object_get(entry, "comment"));
		bool is_empty_layer = json_is_true(json_object_get(entry, "empty_layer"));
		char *const *diff_ids = image->config.diff_ids;
		uint64_t size = 0;

		if (!is_empty_layer && layer_index < sw_strv_len(diff_ids))
			rc = img_store_get_layer_info(s, diff_ids[layer_index++], NULL, &size, err);
		json_array_insert_new(history, 0,
				      json_pack("{s:s, s:s, s:I, s:s}", "CreatedBy",
						created_by != NULL ? created_by : "", "Created",
						created != NULL ? created : "", "Size",
						(json_int_t)size, "Comment",
						comment != NULL ? comment : ""));
	}
	if (rc == 0 && json_array_size(history) > 0)
		json_object_set_new(json_array_get(history, 0), "ID", json_string(image->id));
	if (rc == 0)
		*ret = json_dumps(history, JSON_COMPACT);
	json_decref(parsed_config);
	json_decref(history);
	img_image_free(image);
	return rc;
}
