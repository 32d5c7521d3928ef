/** Reads an assigner's messages as an agent would. */
#pragma once

#include "base/assert.h"
#include "manager/dispatch/assigner.h"
#include "proto/msg.h"

/** Returns the next message, or NULL if there is nothing to send. The caller frees it. */
static inline Pb__Assignments *assigner_next_message(struct assigner *a, uint64_t node_id)
{
	sw_auto(sw_buf) struct sw_buf packed = SW_BUF_INIT(SIZE_MAX);
	Pb__Assignments *m;

	if (!assigner_pack_next_message(a, node_id, &packed))
		return NULL;
	m = msg_unpack(&pb__assignments__descriptor, sw_buf_str(&packed), packed.len);
	SW_ASSERT(m != NULL);
	return m;
}
