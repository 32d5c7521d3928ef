#include "proto/msg_merge.h"

#include "base/digest.h"
#include "base/mem.h"
#include "base/omap.h"
#include "base/str.h"
#include "proto/msg.h"

#define FIELD_AT(type, m, offset) (*(type *)((char *)(m) + (offset)))

/*
 * Hashes a message into a key, so that long lists can be compared by sorting or lookup rather than
 * in quadratic time.
 */
static struct omap_key message_key(const ProtobufCMessage *m)
{
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(m, &packed);
	uint8_t digest[SW_SHA256_SIZE];
	struct omap_key key;

	sw_sha256_of(packed, n, digest);
	memcpy(&key, digest, sizeof key);
	return key;
}

static int compare_keys(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct omap_key));
}

static struct omap_key *sorted_keys(ProtobufCMessage *const *list, size_t n)
{
	struct omap_key *keys = sw_new_n(struct omap_key, n + 1);

	for (size_t i = 0; i < n; i++)
		keys[i] = message_key(list[i]);
	qsort(keys, n, sizeof *keys, compare_keys);
	return keys;
}

bool msg_same_set(ProtobufCMessage *const *a, size_t n_a, ProtobufCMessage *const *b, size_t n_b)
{
	if (n_a != n_b)
		return false;
	sw_autofree struct omap_key *keys_a = sorted_keys(a, n_a), *keys_b = sorted_keys(b, n_b);

	return memcmp(keys_a, keys_b, n_a * sizeof *keys_a) == 0;
}

/* Makes a shallow copy of the field. */
static void assign_field(ProtobufCMessage *to, const ProtobufCMessage *from,
			 const ProtobufCFieldDescriptor *f)
{
	bool repeated = f->label == PROTOBUF_C_LABEL_REPEATED;

	memcpy((char *)to + f->offset, (const char *)from + f->offset,
	       repeated ? sizeof(void *) : msg_type_size(f->type));
	if (repeated)
		FIELD_AT(size_t, to, f->quantifier_offset) =
			FIELD_AT(size_t, from, f->quantifier_offset);
	else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
		FIELD_AT(uint32_t, to, f->quantifier_offset) =
			FIELD_AT(uint32_t, from, f->quantifier_offset);
}

/* Like message_key, but hashes only one field. */
static struct omap_key field_key(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
	sw_autofree ProtobufCMessage *single_field = msg_new(m->descriptor);

	assign_field(single_field, m, f);
	return message_key(single_field);
}

static void swap_field(ProtobufCMessage *a, ProtobufCMessage *b, const ProtobufCFieldDescriptor *f)
{
	sw_autofree ProtobufCMessage *tmp = msg_new(a->descriptor);

	assign_field(tmp, a, f);
	assign_field(a, b, f);
	assign_field(b, tmp, f);
}

/*
 * The three messages of a merge (see msg_merge.h). `result` begins as a copy of the stored message,
 * and changed fields are moved into it from `sent`.
 */
struct merge {
	ProtobufCMessage *result, *sent;
	const ProtobufCMessage *shown;
};

static void merge_submessage(const struct merge *m, const ProtobufCFieldDescriptor *f)
{
	sw_automsg ProtobufCMessage *empty = msg_new(f->descriptor);
	sw_automsg ProtobufCMessage *stored = FIELD_AT(ProtobufCMessage *, m->result, f->offset);
	const ProtobufCMessage *shown = FIELD_AT(ProtobufCMessage *, m->shown, f->offset);
	const ProtobufCMessage *sent = FIELD_AT(ProtobufCMessage *, m->sent, f->offset);
	ProtobufCMessage *merged =
		msg_merge(stored != NULL ? stored : empty, shown != NULL ? shown : empty,
			  sent != NULL ? sent : empty);

	if (sent == NULL && msg_equal(merged, empty))
		msg_free(take_ptr(&merged));
	FIELD_AT(ProtobufCMessage *, m->result, f->offset) = merged;
}

/* Returns the field that identifies an element of a list, or NULL if its type has none. */
static const ProtobufCFieldDescriptor *identifying_field(const ProtobufCMessageDescriptor *d)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(d, "target");

	return f != NULL ? f : protobuf_c_message_descriptor_get_field_by_name(d, "name");
}

static void merge_list(const struct merge *m, const ProtobufCFieldDescriptor *f)
{
	const ProtobufCFieldDescriptor *id_field = identifying_field(f->descriptor);
	ProtobufCMessage **stored = FIELD_AT(ProtobufCMessage **, m->result, f->offset);
	ProtobufCMessage **shown = FIELD_AT(ProtobufCMessage **, m->shown, f->offset);
	ProtobufCMessage **sent = FIELD_AT(ProtobufCMessage **, m->sent, f->offset);
	size_t n_shown = FIELD_AT(size_t, m->shown, f->quantifier_offset),
	       n_sent = FIELD_AT(size_t, m->sent, f->quantifier_offset);
	bool can_pair =
		id_field != NULL && n_shown == FIELD_AT(size_t, m->result, f->quantifier_offset);
	/* The values of both maps point into `shown`. */
	sw_auto(omap) struct omap by_content = {0}, by_id = {0};

	if (msg_same_set(shown, n_shown, sent, n_sent))
		return;
	for (size_t i = 0; can_pair && i < n_shown; i++) {
		omap_set(&by_content, message_key(shown[i]), &shown[i]);
		omap_set(&by_id, field_key(shown[i], id_field), &shown[i]);
	}
	for (size_t i = 0; can_pair && i < n_sent; i++) {
		ProtobufCMessage **match = omap_get(&by_content, message_key(sent[i])), *merged;

		if (match == NULL)
			match = omap_get(&by_id, field_key(sent[i], id_field));
		if (match == NULL)
			continue;
		merged = msg_merge(stored[match - shown], *match, sent[i]);
		msg_free(sent[i]);
		sent[i] = merged;
	}
	swap_field(m->result, m->sent, f);
}

void *msg_merge(const ProtobufCMessage *stored, const ProtobufCMessage *shown,
		const ProtobufCMessage *sent)
{
	const struct merge m = {
		.result = msg_clone_with_unknown(stored), .sent = msg_clone(sent), .shown = shown};

	for (unsigned i = 0; i < stored->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &stored->descriptor->fields[i];
		struct omap_key before = field_key(shown, f), after = field_key(sent, f);

		if (compare_keys(&before, &after) == 0)
			continue;
		if (f->type != PROTOBUF_C_TYPE_MESSAGE)
			swap_field(m.result, m.sent, f);
		else if (f->label == PROTOBUF_C_LABEL_REPEATED)
			merge_list(&m, f);
		else
			merge_submessage(&m, f);
	}
	msg_free(m.sent);
	return m.result;
}
