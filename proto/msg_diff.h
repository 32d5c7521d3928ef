/**
 * Describes how two messages of the same type differ, in readable lines such as "a.b.c: 1 -> 2".
 */
#pragma once

#include <protobuf-c/protobuf-c.h>
#include <stddef.h>

/**
 * Calls `on_line` for each difference, in field order. After `max_lines` differences, a final line
 * reads "… and N more". List elements are matched by content, not by position, and are reported as
 * added ("a.b: + x") or removed ("a.b: - y"). A KeyValue is shown as "key=value". For fields of
 * type `bytes`, only the length is shown. Either message may be NULL.
 *
 * IDs (fixed64 fields) are never shown. Two lists may therefore look alike even though they refer
 * to different objects, such as two versions of a secret. Such a difference is reported as "same
 * entries, new content".
 */
void msg_diff(const ProtobufCMessageDescriptor *descriptor, const ProtobufCMessage *a,
	      const ProtobufCMessage *b, size_t max_lines,
	      void (*on_line)(void *arg, const char *line), void *arg);
