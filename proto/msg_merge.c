/*
 * Three-way merge of messages. `stored` is the whole message, `shown` is the part that a client
 * saw, and `sent` is the client's edited copy of `shown`. The merge applies the edits to `stored`.
 */
#include "proto/msg_merge.h"

#include "base/digest.h"
#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "proto/msg.h"

#define FIELD_AT(type, m, offset) (*(type *)((char *)(m) + (offset)))

/*
 * Hashes a message. Lists of messages are compared by sorting or indexing these hashes, which is
 * faster than comparing every pair of elements.
 */
static struct ordered_map_key hash_message(const ProtobufCMessage *m)
{
	sw_autofree uint8_t *packed = NULL;
	size_t n = msg_pack(m, &packed);
	uint8_t digest[SW_SHA256_SIZE];
	struct ordered_map_key hash;

	sw_sha256_of(packed, n, digest);
	memcpy(&hash, digest, sizeof hash);
	return hash;
}

static int compare_hashes(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct ordered_map_key));
}

static struct ordered_map_key *sorted_hashes(ProtobufCMessage *const *list, size_t n)
{
	struct ordered_map_key *hashes = sw_new_n(struct ordered_map_key, n + 1);

	for (size_t i = 0; i < n; i++)
		hashes[i] = hash_message(list[i]);
	qsort(hashes, n, sizeof *hashes, compare_hashes);
	return hashes;
}

bool msg_lists_equal_unordered(ProtobufCMessage *const *a, size_t n_a, ProtobufCMessage *const *b,
			       size_t n_b)
{
	if (n_a != n_b)
		return false;
	sw_autofree struct ordered_map_key *hashes_a = sorted_hashes(a, n_a),
					   *hashes_b = sorted_hashes(b, n_b);

	return memcmp(hashes_a, hashes_b, n_a * sizeof *hashes_a) == 0;
}

/* Makes a shallow copy of the field. */
static void assign_field(ProtobufCMessage *to, const ProtobufCMessage *from,
			 const ProtobufCFieldDescriptor *f)
{
	bool repeated = f->label == PROTOBUF_C_LABEL_REPEATED;

	memcpy((char *)to + f->offset, (const char *)from + f->offset,
	       repeated ? sizeof(void *) : msg_field_type_size(f->type));
	if (repeated)
		FIELD_AT(size_t, to, f->quantifier_offset) =
			FIELD_AT(size_t, from, f->quantifier_offset);
	else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
		FIELD_AT(uint32_t, to, f->quantifier_offset) =
			FIELD_AT(uint32_t, from, f->quantifier_offset);
}

/* Like hash_message, but hashes only one field. */
static struct ordered_map_key hash_field(const ProtobufCMessage *m,
					 const ProtobufCFieldDescriptor *f)
{
	sw_autofree ProtobufCMessage *single_field = msg_new(m->descriptor);

	assign_field(single_field, m, f);
	return hash_message(single_field);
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

static void merge_submessage(const struct merge *merge, const ProtobufCFieldDescriptor *f)
{
	sw_automsg ProtobufCMessage *empty = msg_new(f->descriptor);
	sw_automsg ProtobufCMessage *stored =
		FIELD_AT(ProtobufCMessage *, merge->result, f->offset);
	const ProtobufCMessage *shown = FIELD_AT(ProtobufCMessage *, merge->shown, f->offset);
	const ProtobufCMessage *sent = FIELD_AT(ProtobufCMessage *, merge->sent, f->offset);
	ProtobufCMessage *merged =
		msg_merge(stored != NULL ? stored : empty, shown != NULL ? shown : empty,
			  sent != NULL ? sent : empty);

	if (sent == NULL && msg_equal(merged, empty))
		msg_free(take_ptr(&merged));
	FIELD_AT(ProtobufCMessage *, merge->result, f->offset) = merged;
}

/* Returns the field that identifies an element of a list, or NULL if its type has none. */
static const ProtobufCFieldDescriptor *identifying_field(const ProtobufCMessageDescriptor *d)
{
	const ProtobufCFieldDescriptor *f =
		protobuf_c_message_descriptor_get_field_by_name(d, "target");

	return f != NULL ? f : protobuf_c_message_descriptor_get_field_by_name(d, "name");
}

static void merge_list(const struct merge *merge, const ProtobufCFieldDescriptor *f)
{
	const ProtobufCFieldDescriptor *id_field = identifying_field(f->descriptor);
	ProtobufCMessage **stored = FIELD_AT(ProtobufCMessage **, merge->result, f->offset);
	ProtobufCMessage **shown = FIELD_AT(ProtobufCMessage **, merge->shown, f->offset);
	ProtobufCMessage **sent = FIELD_AT(ProtobufCMessage **, merge->sent, f->offset);
	size_t n_shown = FIELD_AT(size_t, merge->shown, f->quantifier_offset),
	       n_sent = FIELD_AT(size_t, merge->sent, f->quantifier_offset);
	bool can_match_elements = id_field != NULL &&
				  n_shown == FIELD_AT(size_t, merge->result, f->quantifier_offset);
	/* The values of both maps point into `shown`. */
	sw_auto(ordered_map) struct ordered_map by_content = {0}, by_id = {0};

	if (msg_lists_equal_unordered(shown, n_shown, sent, n_sent))
		return;
	for (size_t i = 0; can_match_elements && i < n_shown; i++) {
		ordered_map_set(&by_content, hash_message(shown[i]), &shown[i]);
		ordered_map_set(&by_id, hash_field(shown[i], id_field), &shown[i]);
	}
	for (size_t i = 0; can_match_elements && i < n_sent; i++) {
		ProtobufCMessage **match = ordered_map_get(&by_content, hash_message(sent[i])),
				 *merged;

		if (match == NULL)
			match = ordered_map_get(&by_id, hash_field(sent[i], id_field));
		if (match == NULL)
			continue;
		merged = msg_merge(stored[match - shown], *match, sent[i]);
		msg_free(sent[i]);
		sent[i] = merged;
	}
	swap_field(merge->result, merge->sent, f);
}

void *msg_merge(const ProtobufCMessage *stored, const ProtobufCMessage *shown,
		const ProtobufCMessage *sent)
{
	const struct merge merge = {.result = msg_clone_with_unknown_fields(stored),
				    .sent = msg_clone(sent),
				    .shown = shown};

	for (unsigned i = 0; i < stored->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *f = &stored->descriptor->fields[i];
		struct ordered_map_key shown_hash = hash_field(shown, f),
				       sent_hash = hash_field(sent, f);

		if (compare_hashes(&shown_hash, &sent_hash) == 0)
			continue;
		if (f->type != PROTOBUF_C_TYPE_MESSAGE)
			swap_field(merge.result, merge.sent, f);
		else if (f->label == PROTOBUF_C_LABEL_REPEATED)
			merge_list(&merge, f);
		else
			merge_submessage(&merge, f);
	}
	msg_free(merge.sent);
	return merge.result;
}
