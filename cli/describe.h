/** Converts protobuf messages to JSON for `inspect`, guided by their descriptors. */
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
/** Converts one field in the same way, and adds it to `object` unless that key already exists. */
void describe_field(json_t *object, const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f,
		    bool all_fields);
