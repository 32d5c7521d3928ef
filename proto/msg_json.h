/**
 * Converts any protobuf message to JSON and back, without loss, using its descriptor.
 *
 * Fields and enum values keep their schema names. IDs (fixed64 fields) are written as strings, in
 * the form shown to users; a zero ID becomes "". Bytes are encoded in base64. Integers too large
 * for JavaScript to represent exactly are written as decimal strings. Default values are written
 * too, but absent submessages and unset members of a oneof are left out.
 */
#pragma once

#include "base/error.h"
#include "base/json.h"

#include <protobuf-c/protobuf-c.h>

json_t *msg_to_json(const ProtobufCMessage *m);
/**
 * Converts JSON to a message, which the caller frees. Returns NULL for an unknown field or a value
 * of the wrong type, with an error that names the field.
 */
void *msg_from_json(const ProtobufCMessageDescriptor *d, const json_t *object,
		    struct sw_error *err);
/**
 * Converts any text to a JSON string. If the text is not UTF-8, each non-ASCII byte is replaced
 * with "?".
 */
json_t *msg_json_string(const char *text);
