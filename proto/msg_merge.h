/**
 * Three-way merge of messages. It lets a client edit a message without erasing the fields that the
 * client does not know about.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

/**
 * Applies a client's edits to a stored message. `stored` is the whole message, `shown` is the part
 * of it that the client can see, and `sent` is the client's edited version of that part. The
 * result, which the caller frees, is `stored` with the differences between `shown` and `sent`
 * applied to it.
 *
 * Reordering a list of messages does not count as a change. List elements are identified by their
 * `target` field, or by `name` if they have no such field. The elements of `sent` may therefore be
 * in any order, but `shown` must keep the order of `stored`.
 */
void *msg_merge(const ProtobufCMessage *stored, const ProtobufCMessage *shown,
		const ProtobufCMessage *sent);

/** Whether two lists have the same messages, in any order. */
bool msg_lists_equal_unordered(ProtobufCMessage *const *a, size_t n_a, ProtobufCMessage *const *b,
			       size_t n_b);
