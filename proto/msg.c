/* Creates, packs, copies, compares and searches protobuf-c messages, using their descriptors. */
#include "proto/msg.h"

#include "base/assert.h"
#include "base/mem.h"
#include "proto/types.pb-c.h"

#include <string.h>

void *msg_new(const ProtobufCMessageDescriptor *d)
{
	ProtobufCMessage *m = sw_alloc(d->sizeof_message);

	d->message_init(m);
	return m;
}

size_t msg_pack(const ProtobufCMessage *m, uint8_t **ret)
{
	size_t n = protobuf_c_message_get_packed_size(m);

	*ret = sw_alloc(n);
	return protobuf_c_message_pack(m, *ret);
}

/*
 * An empty submessage takes two bytes when packed but about a hundred in memory, so a small hostile
 * message could exhaust memory. Unpacking may therefore allocate at most MAX_UNPACK_RATIO times the
 * packed size, plus UNPACK_EXTRA_BYTES. Our own messages stay far below that.
 */
enum { MAX_UNPACK_RATIO = 32, UNPACK_EXTRA_BYTES = 64 * 1024 };
enum { MALLOC_OVERHEAD = 16 }; /* estimated bytes per allocation */

static void *bounded_alloc(void *budget, size_t n)
{
	size_t *bytes_left = budget;

	if (*bytes_left < n)
		return NULL;
	*bytes_left -= n;
	return malloc(n);
}

static void bounded_free(void *budget, void *p)
{
	(void)budget;
	free(p);
}

void *msg_unpack(const ProtobufCMessageDescriptor *d, const void *p, size_t n)
{
	size_t budget = n * MAX_UNPACK_RATIO + UNPACK_EXTRA_BYTES;
	ProtobufCAllocator allocator = {bounded_alloc, bounded_free, &budget};

	return protobuf_c_message_unpack(d, &allocator, n, p);
}

bool msg_append(struct sw_buf *out, const ProtobufCMessage *m)
{
	uint8_t *space = sw_buf_reserve(out, protobuf_c_message_get_packed_size(m));

	if (space == NULL)
		return false;
	out->len += protobuf_c_message_pack(m, space);
	out->data[out->len] = 0;
	return true;
}

bool msg_append_field(struct sw_buf *out, unsigned number, const struct sw_buf *value)
{
	uint8_t header[11] = {(uint8_t)(number << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)};
	size_t n = 1, len = value->len;

	for (; len >= 0x80; len >>= 7)
		header[n++] = (uint8_t)(len | 0x80);
	header[n++] = (uint8_t)len;
	return sw_buf_reserve(out, n + value->len) != NULL && sw_buf_add(out, header, n) &&
	       sw_buf_add(out, value->data, value->len);
}

void msg_free(ProtobufCMessage *m)
{
	if (m != NULL)
		protobuf_c_message_free_unpacked(m, NULL);
}

size_t msg_field_type_size(ProtobufCType t)
{
	switch (t) {
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_SFIXED64:
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
	case PROTOBUF_C_TYPE_DOUBLE:
		return 8;
	case PROTOBUF_C_TYPE_BOOL:
		return sizeof(protobuf_c_boolean);
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_MESSAGE:
		return sizeof(void *);
	case PROTOBUF_C_TYPE_BYTES:
		return sizeof(ProtobufCBinaryData);
	default:
		return 4;
	}
}

static const void *field_pointer(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	return (const char *)m + f->offset;
}

/* Whether the field is a member of a oneof, but not the selected one. */
static bool is_unselected_oneof_member(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	uint32_t oneof_case;

	if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0)
		return false;
	memcpy(&oneof_case, (const char *)m + f->quantifier_offset, sizeof oneof_case);
	return oneof_case != f->id;
}

static size_t element_count(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	size_t n;

	memcpy(&n, (const char *)m + f->quantifier_offset, sizeof n);
	return n;
}

/* Whether the string is NULL or a static default, and so is not owned by its message. */
static bool is_static_string(const char *s, const void *default_value)
{
	return s == NULL || s == protobuf_c_empty_string || s == default_value;
}

static void *clone_message(const ProtobufCMessage *m, bool keep_unknown_fields);

/* Copies one element of `f`'s type from `src` to `dst`. */
static void copy_element(const ProtobufCFieldDescriptor *f, void *dst, const void *src,
			 bool keep_unknown_fields)
{
	const ProtobufCBinaryData *bytes;
	char *const *str;
	ProtobufCMessage *const *submessage;
	void *copy;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		str = src;
		if (!is_static_string(*str, f->default_value)) {
			copy = sw_strdup(*str);
			memcpy(dst, &copy, sizeof copy);
		} else if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			copy = sw_strdup("");
			memcpy(dst, &copy, sizeof copy);
		} else {
			memcpy(dst, src, sizeof copy);
		}
		return;
	case PROTOBUF_C_TYPE_BYTES:
		bytes = src;
		*(ProtobufCBinaryData *)dst = (ProtobufCBinaryData){
			.len = bytes->len,
			.data = bytes->len > 0 ? sw_memdup(bytes->data, bytes->len) : NULL,
		};
		return;
	case PROTOBUF_C_TYPE_MESSAGE:
		submessage = src;
		copy = *submessage != NULL ? clone_message(*submessage, keep_unknown_fields) : NULL;
		memcpy(dst, &copy, sizeof copy);
		return;
	default:
		memcpy(dst, src, msg_field_type_size(f->type));
	}
}

static void copy_unknown_fields(ProtobufCMessage *dst, const ProtobufCMessage *src)
{
	if (src->n_unknown_fields == 0)
		return;
	dst->n_unknown_fields = src->n_unknown_fields;
	dst->unknown_fields = sw_new_n(ProtobufCMessageUnknownField, src->n_unknown_fields);
	for (size_t i = 0; i < src->n_unknown_fields; i++) {
		dst->unknown_fields[i] = src->unknown_fields[i];
		dst->unknown_fields[i].data =
			sw_memdup(src->unknown_fields[i].data, src->unknown_fields[i].len);
	}
}

static void *clone_message(const ProtobufCMessage *m, bool keep_unknown_fields)
{
	const ProtobufCMessageDescriptor *d = m->descriptor;
	ProtobufCMessage *copy = sw_alloc(d->sizeof_message);

	/*
	 * Copy scalars, element counts and oneof cases in one go; the loop deep-copies the rest.
	 */
	memcpy(copy, m, d->sizeof_message);
	copy->n_unknown_fields = 0;
	copy->unknown_fields = NULL;
	if (keep_unknown_fields)
		copy_unknown_fields(copy, m);
	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];
		char *dst = (char *)copy + f->offset;
		const char *src = field_pointer(m, f);
		size_t n, element_size = msg_field_type_size(f->type);
		const char *src_elements;
		char *dst_elements = NULL;

		if (f->label != PROTOBUF_C_LABEL_REPEATED) {
			if (!is_unselected_oneof_member(m, f))
				copy_element(f, dst, src, keep_unknown_fields);
			continue;
		}
		n = element_count(m, f);
		memcpy(&src_elements, src, sizeof src_elements);
		if (n > 0) {
			dst_elements = sw_alloc(n * element_size);
			for (size_t k = 0; k < n; k++)
				copy_element(f, dst_elements + k * element_size,
					     src_elements + k * element_size, keep_unknown_fields);
		}
		memcpy(dst, &dst_elements, sizeof dst_elements);
	}
	return copy;
}

void *msg_clone(const ProtobufCMessage *m)
{
	return clone_message(m, false);
}

void *msg_clone_with_unknown_fields(const ProtobufCMessage *m)
{
	return clone_message(m, true);
}

bool msg_equal(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
	sw_autofree uint8_t *packed_a = NULL;
	sw_autofree uint8_t *packed_b = NULL;
	size_t len_a, len_b;

	if (a == NULL || b == NULL)
		return a == b;
	len_a = msg_pack(a, &packed_a);
	len_b = msg_pack(b, &packed_b);
	return a->descriptor == b->descriptor && len_a == len_b &&
	       memcmp(packed_a, packed_b, len_a) == 0;
}

static size_t element_heap_size(const ProtobufCFieldDescriptor *f, const void *src)
{
	char *const *str = src;
	ProtobufCMessage *const *submessage = src;
	const ProtobufCBinaryData *bytes = src;

	switch (f->type) {
	case PROTOBUF_C_TYPE_STRING:
		return is_static_string(*str, f->default_value)
			       ? 0
			       : strlen(*str) + 1 + MALLOC_OVERHEAD;
	case PROTOBUF_C_TYPE_BYTES:
		return bytes->len > 0 ? bytes->len + MALLOC_OVERHEAD : 0;
	case PROTOBUF_C_TYPE_MESSAGE:
		return *submessage != NULL ? msg_heap_size(*submessage) : 0;
	default:
		return 0;
	}
}

size_t msg_heap_size(const ProtobufCMessage *m)
{
	const ProtobufCMessageDescriptor *d = m->descriptor;
	size_t total_bytes = d->sizeof_message + MALLOC_OVERHEAD;

	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];
		const char *elements;
		size_t n;

		if (f->label != PROTOBUF_C_LABEL_REPEATED) {
			if (!is_unselected_oneof_member(m, f))
				total_bytes += element_heap_size(f, field_pointer(m, f));
			continue;
		}
		n = element_count(m, f);
		memcpy(&elements, field_pointer(m, f), sizeof elements);
		if (n > 0)
			total_bytes += n * msg_field_type_size(f->type) + MALLOC_OVERHEAD;
		for (size_t k = 0; k < n; k++)
			total_bytes +=
				element_heap_size(f, elements + k * msg_field_type_size(f->type));
	}
	return total_bytes;
}

static bool is_zero_or_empty(const ProtobufCFieldDescriptor *f, const void *p)
{
	static const char zero[sizeof(uint64_t)];
	char *const *str = p;

	if (f->type == PROTOBUF_C_TYPE_STRING)
		return *str == NULL || **str == 0;
	/* With a constant size, the compiler replaces memcmp by one comparison. */
	switch (msg_field_type_size(f->type)) {
	case sizeof(uint32_t):
		return memcmp(p, zero, sizeof(uint32_t)) == 0;
	case sizeof(uint64_t):
		return memcmp(p, zero, sizeof(uint64_t)) == 0;
	default:
		SW_ASSERT(f->type == PROTOBUF_C_TYPE_BYTES);
		return ((const ProtobufCBinaryData *)p)->len == 0;
	}
}

bool msg_find(const ProtobufCMessage *m,
	      enum msg_visit_result (*visit)(void *arg, const ProtobufCMessage *m,
					     const char *field),
	      void *arg)
{
	const ProtobufCMessageDescriptor *d = m->descriptor;
	enum msg_visit_result result = visit(arg, m, NULL);

	if (result != MSG_CONTINUE)
		return result == MSG_FOUND;
	for (unsigned i = 0; i < d->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &d->fields[i];
		bool in_oneof = (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
		const void *p = field_pointer(m, f);
		size_t n = 1;

		if (f->label == PROTOBUF_C_LABEL_REPEATED) {
			n = element_count(m, f);
			memcpy(&p, p, sizeof p); /* follow the pointer to the elements */
		} else if (in_oneof ? is_unselected_oneof_member(m, f) : is_zero_or_empty(f, p)) {
			n = 0;
		}
		if (n > 0 && visit(arg, m, f->name) == MSG_FOUND)
			return true;
		for (size_t k = 0; k < n && f->type == PROTOBUF_C_TYPE_MESSAGE; k++)
			if (msg_find(((ProtobufCMessage *const *)p)[k], visit, arg))
				return true;
	}
	return false;
}

void msg_set_str(char **field, const char *s)
{
	char *copy = s == NULL || *s == 0 ? NULL : sw_strdup(s);

	if (*field != protobuf_c_empty_string)
		free(*field);
	*field = copy != NULL ? copy : (char *)protobuf_c_empty_string;
}

void msg_add_str(char ***field, size_t *n, const char *s)
{
	*field = sw_realloc(*field, (*n + 1) * sizeof **field);
	(*field)[(*n)++] = sw_strdup(s);
}

void msg_add(void *field, size_t *n, void *m)
{
	void ***array = field;

	*array = sw_realloc(*array, (*n + 1) * sizeof **array);
	(*array)[(*n)++] = m;
}

void msg_filter(void *items, size_t *n, bool (*keep)(void *m, const void *arg), const void *arg)
{
	void **list = items;
	size_t n_kept = 0;

	for (size_t i = 0; i < *n; i++) {
		if (keep(list[i], arg))
			list[n_kept++] = list[i];
		else
			msg_free(list[i]);
	}
	*n = n_kept;
}

const char *msg_kv_get(Pb__KeyValue *const *kv, size_t n, const char *key)
{
	for (size_t i = n; i-- > 0;)
		if (strcmp(kv[i]->key, key) == 0)
			return kv[i]->value;
	return NULL;
}

void msg_kv_set(Pb__KeyValue ***kv, size_t *n, const char *key, const char *value)
{
	Pb__KeyValue *pair;

	for (size_t i = *n; i-- > 0;) {
		if (strcmp((*kv)[i]->key, key) == 0) {
			msg_set_str(&(*kv)[i]->value, value);
			return;
		}
	}
	pair = sw_new(Pb__KeyValue);
	pb__key_value__init(pair);
	msg_set_str(&pair->key, key);
	msg_set_str(&pair->value, value);
	msg_add(kv, n, pair);
}
