/**
 * Table-driven conversion between protobuf messages and Docker's JSON. The same table serves both
 * directions: "write" converts a message to JSON, and "read" converts JSON to a message. Each row
 * maps one field, and optional hook functions handle what the rows can't express. Nothing here does
 * I/O.
 *
 * A field's type decides how its value is written: an ID as text, a time as RFC 3339, a duration
 * in nanoseconds, bytes in base64, and a list of KeyValue as an object. Like Go's JSON decoder,
 * map_from_json matches names case-insensitively, and ignores nulls and unknown names.
 */
#pragma once

#include "base/error.h"
#include "base/json.h"
#include "cli/map/docker.h"

enum map_flag {
	MAP_ALWAYS_WRITE = 1, /* the field is written even if it is zero or empty */
	MAP_KEEP_EMPTY = 2,   /* an empty JSON object is read as an empty message, not as absent */
	MAP_IGNORE_NONPOSITIVE = 4, /* a number below 1 is read as if it were absent */
	MAP_OUTPUT_ONLY = 8,        /* written, but ignored in requests */
};

struct map_row {
	const char *json_path; /* such as "File.Name"; if NULL, only the hooks convert the field */
	const char *field;     /* the name in our message; NULL if `unsupported_hint` is set */
	unsigned flags;
	const struct map *map;         /* for a message field */
	const char *const *enum_names; /* names of an enum's values; NULL-terminated */
	const char *unsupported_hint;  /* set for unsupported fields; says what to do instead */
};

/** The mapping between one type of message and its JSON form. */
struct map {
	const struct map_row *rows; /* terminated by a zeroed row */
	/* The hooks run after the rows have been processed. They may be NULL. */
	void (*write)(json_t *j, const void *message,
		      const struct docker_json_context *json_context);
	int (*read)(const json_t *j, void *message, struct sw_error *err);
	const char *const *hook_paths; /* what only `read` reads; NULL-terminated, or NULL */
};

#define MAP_ENUM_NAMES(...) .enum_names = ((const char *const[]){__VA_ARGS__, NULL})
#define MAP_HOOK_PATHS(...) .hook_paths = ((const char *const[]){__VA_ARGS__, NULL})
/* The rows for the fields that every stored object begins with. */
/* clang-format off */
#define MAP_COMMON_ROWS {"ID", "id"}, {"Version.Index", "version", MAP_ALWAYS_WRITE}, \
	{"CreatedAt", "created_ms", MAP_ALWAYS_WRITE}, {"UpdatedAt", "updated_ms", MAP_ALWAYS_WRITE}
/* clang-format on */

json_t *map_to_json(const struct map *map, const void *message,
		    const struct docker_json_context *json_context);
/**
 * Sets the fields that are present in `j`, and appends to lists. After an error, the message may be
 * partly filled in, but is safe to free.
 */
int map_from_json(const struct map *map, const json_t *j, void *message,
		  struct sw_error *err) SW_MUST_CHECK;
/**
 * Applies a Docker client's update. `j` is the client's edited version of the message `stored`.
 * Sets *ret to a copy of `stored` with the same edits. Fields that have no JSON equivalent keep
 * their stored values (proto/msg_merge.h).
 */
int map_merge_from_json(const struct map *map, const json_t *j, const void *stored, void *ret,
			struct sw_error *err) SW_MUST_CHECK;

/**
 * Returns the paths in `j` that are set, but that neither a row of `maps` nor `other_paths` names.
 * Both lists end with NULL. The result is a string vector (warnings.c).
 */
char **map_unread_paths(const json_t *j, const struct map *const *maps,
			const char *const *other_paths);
/** Appends to the JSON array `warnings` that each of the paths has no effect. */
void warn_about_paths(char *const *paths, json_t *warnings);

/* ---- JSON values, addressed by a path such as "Spec.Labels" ---- */

/** Returns NULL if the value is absent or null. */
json_t *json_at_path(const json_t *j, const char *path);
/** Returns "" if the value is not a string. */
const char *json_text_at_path(const json_t *j, const char *path);
/** Whether the value is present and is neither false, zero nor empty. */
bool is_set_at_path(const json_t *j, const char *path);
/** Fails with SW_EINVAL if the value is present but is not of type `type`. */
int check_type_at_path(const json_t *j, const char *path, json_type type,
		       struct sw_error *err) SW_MUST_CHECK;
/** Sets the value, creating any missing parent objects. */
void set_json_at_path(json_t *j, const char *path, json_t *owned_value);
void set_json_text_at_path(json_t *j, const char *path, const char *text);
/** Writes null at `path` if `json_context->include_unset` is true. Otherwise does nothing. */
void write_null_or_omit(json_t *j, const char *path,
			const struct docker_json_context *json_context);

/**
 * Makes a JSON string. If the text is not valid UTF-8, its non-ASCII bytes become question marks.
 */
json_t *sanitized_json_string(const char *text);
/** Formats a time as RFC 3339. 0 becomes Go's zero time, 0001-01-01T00:00:00Z. */
json_t *time_to_json(int64_t ms);
/** Formats an address such as "10.0.1.7/24". A prefix length of 0 is omitted. */
json_t *address_to_json(uint32_t address, unsigned prefix_len);

/* Tables that several files use. */
extern const struct map service_spec_map, network_spec_map, task_spec_map, port_map, mount_map,
	healthcheck_map, ulimit_map, resources_map, generic_resource_map, container_config_map,
	container_limits_map;
extern const char *const docker_protocol_names[];
