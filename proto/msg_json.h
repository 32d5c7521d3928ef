/**
 * Converts any message to JSON and back, without loss, using its descriptor.
 *
 * Fields and enum values keep their schema names. IDs (fixed64) are written in their
 * display form, and a zero ID as "". Bytes are base64. Integers that JavaScript would round are
 * decimal strings. Fields with their default value are written too, but absent messages and unset
 * members of a oneof are left out.
 */
#pragma once

#include "base/error.h"
#include "base/json.h"

#include <protobuf-c/protobuf-c.h>

json_t *msg_to_json(const ProtobufCMessage *m);
/**
 * Parses a message from JSON; the caller frees it. Returns NULL for an unknown field or a value of
 * the wrong type, with an error that names the field.
 */
void *msg_from_json(const ProtobufCMessageDescriptor *d, const json_t *object,
		    struct sw_error *err);
/**
 * Converts any text to a JSON string. If the text is not UTF-8, each non-ASCII byte is replaced
 * with "?".
 */
json_t *msg_json_string(const char *text);
