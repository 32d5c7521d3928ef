/*
 * Serializes and restores the whole state (docs/formats/snapshot.md). A snapshot is a sequence of
 * frames, each of which consists of a 4-byte little-endian length and a packed message. The first
 * frame holds a Pb__SnapshotHeader, and each later frame holds one object as a Pb__Row. Despite its
 * name, the row's `expected_version` field holds the object's current version.
 */
#include "manager/store/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <endian.h>
#include <string.h>

struct store_snapshot {
	struct store_item **items; /* the snapshot holds a reference to each */
	size_t n_items, n_items_packed;
	Pb__SnapshotHeader header;
	uint8_t *frame_buf; /* the frame that is being copied to the caller's buffer */
	size_t frame_len, frame_offset;
	bool header_packed;
};

struct store_snapshot *store_snapshot_begin(struct store *s)
{
	struct store_snapshot *snap = sw_new(struct store_snapshot);
	size_t n_objects = 0;

	for (int kind = 0; kind < STORE_KIND_COUNT; kind++)
		n_objects += ordered_map_count(&s->tables[kind].by_id);
	snap->items = sw_new_n(struct store_item *, n_objects);
	for (int kind = 0; kind < STORE_KIND_COUNT; kind++) {
		struct ordered_map_iter it = ordered_map_begin(&s->tables[kind].by_id);

		for (struct store_item *item; (item = ordered_map_next(&it)) != NULL;) {
			item->refs++;
			snap->items[snap->n_items++] = item;
		}
	}
	pb__snapshot_header__init(&snap->header);
	snap->header.format_version = format_version_of_cluster(store_cluster(s));
	snap->header.index = s->index;
	snap->header.digest = s->digest;
	snap->header.rows = n_objects;
	return snap;
}

static void pack_frame(struct store_snapshot *snap, const ProtobufCMessage *m)
{
	size_t n = protobuf_c_message_get_packed_size(m);
	uint32_t len = htole32((uint32_t)n);

	free(snap->frame_buf);
	snap->frame_buf = sw_alloc(n + 4);
	memcpy(snap->frame_buf, &len, 4);
	protobuf_c_message_pack(m, snap->frame_buf + 4);
	snap->frame_len = n + 4;
	snap->frame_offset = 0;
}

static bool pack_next_frame(struct store_snapshot *snap)
{
	Pb__Row row = PB__ROW__INIT;
	const struct store_item *item;

	if (!snap->header_packed) {
		snap->header_packed = true;
		pack_frame(snap, &snap->header.base);
		return true;
	}
	if (snap->n_items_packed == snap->n_items)
		return false;
	item = snap->items[snap->n_items_packed++];
	row.kind = item->kind;
	row.id = item->object->id;
	row.expected_version = item->object->version;
	row.object.len = msg_pack(&item->object->base, &row.object.data);
	pack_frame(snap, &row.base);
	free(row.object.data);
	return true;
}

size_t store_snapshot_read(struct store_snapshot *snap, uint8_t *buf, size_t cap)
{
	size_t n = 0;

	while (n < cap) {
		size_t remaining = snap->frame_len - snap->frame_offset;
		size_t n_to_copy = remaining < cap - n ? remaining : cap - n;

		if (remaining == 0) {
			if (!pack_next_frame(snap))
				break;
			continue;
		}
		memcpy(buf + n, snap->frame_buf + snap->frame_offset, n_to_copy);
		snap->frame_offset += n_to_copy;
		n += n_to_copy;
	}
	return n;
}

void store_snapshot_end(struct store_snapshot *snap)
{
	for (size_t i = 0; i < snap->n_items; i++)
		store_item_unref(snap->items[i]);
	free(snap->items);
	free(snap->frame_buf);
	free(snap);
}

static bool read_frame(const uint8_t **cursor, const uint8_t *end, const uint8_t **ret_frame,
		       size_t *ret_len)
{
	uint32_t len;

	if (end - *cursor < 4)
		return false;
	memcpy(&len, *cursor, 4);
	len = le32toh(len);
	if ((size_t)(end - *cursor) - 4 < len)
		return false;
	*ret_frame = *cursor + 4;
	*ret_len = len;
	*cursor += 4 + (size_t)len;
	return true;
}

static int restore_row(struct store *s, const uint8_t *p, size_t n)
{
	Pb__Row *r = msg_unpack(&pb__row__descriptor, p, n);
	struct store_object *object = NULL;

	if (r != NULL && r->kind > 0 && r->kind < STORE_KIND_COUNT)
		object = msg_unpack(store_kinds[r->kind].descriptor, r->object.data, r->object.len);
	if (object != NULL) {
		object->id = r->id;
		object->version = r->expected_version;
		store_put(s, store_item_new(r->kind, object));
	}
	msg_free(r != NULL ? &r->base : NULL);
	return object != NULL ? 0 : SW_ECORRUPT;
}

int store_restore(struct store *s, const void *p, size_t n, struct sw_error *err)
{
	const uint8_t *cursor = p, *end = cursor + n, *frame;
	Pb__SnapshotHeader *header = NULL;
	uint64_t n_rows = 0, expected_rows, expected_digest;
	size_t len;
	int rc;

	if (read_frame(&cursor, end, &frame, &len))
		header = msg_unpack(&pb__snapshot_header__descriptor, frame, len);
	if (header == NULL || header->format_version == 0) {
		msg_free(header != NULL ? &header->base : NULL);
		return sw_fail(err, SW_ECORRUPT, "this is not a snapshot of a cluster's state");
	}
	rc = store_check_format_version(s, header->format_version, "the cluster's state", err);
	if (rc != 0) {
		msg_free(&header->base);
		return rc;
	}
	store_reset(s, header->index);
	expected_rows = header->rows;
	expected_digest = header->digest;
	msg_free(&header->base);
	while (cursor < end && read_frame(&cursor, end, &frame, &len) &&
	       restore_row(s, frame, len) == 0)
		n_rows++;
	if (cursor != end || n_rows != expected_rows || s->digest != expected_digest) {
		store_reset(s, 0);
		return sw_fail(err, SW_ECORRUPT,
			       "the snapshot is damaged (reading stopped after row %llu)",
			       (unsigned long long)n_rows);
	}
	store_record_digest(s);
	store_notify_reset(s);
	return 0;
}
