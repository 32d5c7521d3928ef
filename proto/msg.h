/**
 * Generic operations on protobuf-c messages. The functions work from a message's descriptor, so no
 * message type needs its own code.
 */
#pragma once

#include "base/buf.h"

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/** An empty message, which the caller frees with msg_free. */
void *msg_new(const ProtobufCMessageDescriptor *d);
/** The size in memory of one value of this type. */
size_t msg_field_type_size(ProtobufCType t);

/** Packs a message and returns its size; the caller frees *ret. */
size_t msg_pack(const ProtobufCMessage *m, uint8_t **ret);
/**
 * Unpacks a message. Returns NULL if the bytes are not a valid message of this type, or if
 * unpacking would need too much memory relative to the size of the input. The nesting depth is
 * bounded, since no message type contains itself.
 */
void *msg_unpack(const ProtobufCMessageDescriptor *d, const void *p, size_t n);
/** Appends the packed message. Returns false if that would exceed the buffer's limit. */
bool msg_append(struct sw_buf *out, const ProtobufCMessage *m);
/** Appends a field that holds a string or a packed message. `number` must be below 16. */
bool msg_append_field(struct sw_buf *out, unsigned number, const struct sw_buf *value);
/** Returns a deep copy, leaving out any unknown fields. */
void *msg_clone(const ProtobufCMessage *m);
/**
 * Like msg_clone, but keeps the unknown fields that a newer release has added. Use it for objects
 * that will be stored again.
 */
void *msg_clone_with_unknown_fields(const ProtobufCMessage *m);
bool msg_equal(const ProtobufCMessage *a, const ProtobufCMessage *b);
/** Does nothing if `m` is NULL. */
void msg_free(ProtobufCMessage *m);
static inline void msg_cleanup(void *message_ptr)
{
	msg_free(*(ProtobufCMessage **)message_ptr);
}
/** Frees a message of any type when its pointer goes out of scope. */
#define sw_automsg __attribute__((cleanup(msg_cleanup)))

/** The result of msg_find's callback. MSG_SKIP skips the fields of the current message. */
enum msg_visit_result { MSG_CONTINUE, MSG_FOUND, MSG_SKIP };
/**
 * Walks `m` and its nested messages, calling `visit` once for each message (with `field` NULL) and
 * once for each field that is set. Stops and returns true as soon as `visit` returns MSG_FOUND.
 */
bool msg_find(const ProtobufCMessage *m,
	      enum msg_visit_result (*visit)(void *arg, const ProtobufCMessage *m,
					     const char *field),
	      void *arg);
/** Estimates the message's heap usage in bytes, including the struct itself. */
size_t msg_heap_size(const ProtobufCMessage *m);

/** Like msg_clone, but takes and returns a typed pointer. */
#define msg_clone_of(type, m) ((type *)msg_clone(&(m)->base))

/**
 * Sets a string field to a copy of `s`. Frees the old value unless it is protobuf-c's shared empty
 * string.
 */
void msg_set_str(char **field, const char *s);
/** Appends a copy of `s` to a repeated field. */
void msg_add_str(char ***field, size_t *n, const char *s);
/** Appends a message to a repeated field, which then owns it. Pass the field by address. */
void msg_add(void *field, size_t *n, void *m);
/** Frees and removes the messages of a repeated field for which `keep` returns false. */
void msg_filter(void *items, size_t *n, bool (*keep)(void *m, const void *arg), const void *arg);

struct Pb__KeyValue;
/** Looks up a key in a KeyValue list (the last entry wins); returns NULL if it is absent. */
const char *msg_kv_get(struct Pb__KeyValue *const *kv, size_t n, const char *key);
/** Sets the key's value, adding the key if necessary. */
void msg_kv_set(struct Pb__KeyValue ***kv, size_t *n, const char *key, const char *value);
