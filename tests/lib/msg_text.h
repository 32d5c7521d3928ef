/**
 * Reads and writes messages in protobuf's text format. Each message is on one line, for example
 * `ref: "n1" spec { role: MANAGER }`. IDs are written in base 36, the form that users see.
 */
#pragma once

#include "base/buf.h"

#include <protobuf-c/protobuf-c.h>

/** Appends to `out` the fields of `m` that are set. Binary data is shown as "<N bytes>". */
void msg_text_append(const ProtobufCMessage *m, struct sw_buf *out);
/** Parses a message, which the caller frees. A syntax error aborts the program. */
void *msg_text_read(const ProtobufCMessageDescriptor *d, const char *text);
/**
 * Changes only the fields that appear in `text`. Nested messages are edited recursively, but lists
 * are replaced as a whole. "-FIELD" clears a field.
 */
void msg_text_edit(void *m, const char *text);
/** Appends the text that msg_text_edit would need to turn `before` into `after`. */
void msg_text_append_diff(const ProtobufCMessage *before, const ProtobufCMessage *after,
			  struct sw_buf *out);
/**
 * Parses an ID in base 36. Leading zeros may be left out, so a short word such as "n1" is a valid
 * ID.
 */
uint64_t msg_text_parse_id(const char *word);
