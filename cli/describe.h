/** Turns objects into JSON according to their descriptors, for `inspect`. */
#pragma once

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

/**
 * Names are in Docker's style ("CreatedAt", "Spec"). Fields that are not set are omitted or, with
 * `all_fields`, given their default value, so that a template can distinguish them from fields that
 * don't exist.
 */
json_t *describe_object(const ProtobufCMessage *m, bool all_fields);
/** Adds one field to `to` in the same way, unless `to` already has a key of that name. */
void describe_field(json_t *to, const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
		    bool all_fields);
