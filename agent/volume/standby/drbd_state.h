/** What the kernel says about a DRBD device. This file does no I/O. */
#pragma once

#include "proto/volume.pb-c.h"

#include <stdbool.h>

enum { DRBD_COUNTER_MAX = INT32_MAX };

enum drbd_link {
	LINK_OFF,
	LINK_WAITING, /* DRBD connects by itself as soon as it can */
	LINK_CONNECTED,
};

struct drbd_state {
	bool exists;
	bool is_primary, peer_is_primary;
	bool is_held;            /* all I/O waits, because the peer is lost */
	bool is_in_sync;         /* it is connected, and both halves are up to date */
	bool awaits_bitmap;      /* the last part of a handshake before a resync */
	bool is_comparing;       /* DRBD's "online verify" runs */
	bool has_unequal_blocks; /* a resync has yet to copy them, or a comparison has found them */
	enum drbd_link link;
	Pb__SyncContent content;
	unsigned percent;               /* of a resync or a comparison */
	uint32_t read_kib, written_kib; /* of this half; they wrap around after DRBD_COUNTER_MAX */
	/* drbd_state_parse leaves the rest 0. */
	bool has_failed; /* the content is gone because of an I/O error, not because it was detached */
	uint64_t size;
};

/** Finds the device in the text of /proc/drbd, as version 8.4 writes it. */
struct drbd_state drbd_state_parse(const char *text, unsigned minor);
/**
 * Returns a hash of the UUIDs in the output of "get-gi", or 0 if it has none. They change when a resync
 * begins, and when it ends.
 */
uint64_t drbd_hash_uuids(const char *text);
