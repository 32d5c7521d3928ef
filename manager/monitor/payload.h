/** Builds a webhook's next payload (docs/operate/monitoring.md). This module does no I/O. */
#pragma once

#include "manager/store/store.h"

enum {
	PAYLOAD_MAX_EVENTS = 100,      /* may be exceeded to keep a Raft entry's events together */
	PAYLOAD_MAX_TEXT_BYTES = 2000, /* Discord's limit for the payload's text summary */
};

/**
 * Returns the JSON of the oldest events that match the webhook's filter and have not been
 * delivered, or NULL if there are none. The caller frees the result. Sets *ret_last_index to the
 * Raft index of the newest event in the payload. After a successful delivery, store that index in
 * hook->delivered_index.
 */
char *payload_build_next(const struct store *s, const Pb__Webhook *hook, uint64_t *ret_last_index);
