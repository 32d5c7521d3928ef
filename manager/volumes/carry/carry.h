/**
 * Gives data another name: a volume or a stack's directory begins an epoch as a copy of other data on
 * the same node. The original stays as it is, and whatever the copy replaces is kept.
 */
#pragma once

#include "manager/store/tx.h"

struct carry {
	const Pb__VolumeCopy *from;
	const char *own_path; /* the old mount's ProjectMount.host_path, or "" */
	const char *to;       /* which the services in the transaction mount by now */
	/* A slot that mounts `to`, and may never have used `from`. The ID may be 0. */
	uint64_t service_id;
	uint32_t slot;
	bool replaces_anything; /* the user has named `to`, so other services' data may be there */
};

/** Has the data copied. Sets *ret_group_id. */
int carry_begin(struct store_tx *tx, const struct carry *carry, uint64_t *ret_group_id,
		struct sw_error *err) SW_MUST_CHECK;
/** Whether `tx` begins a copy into data of the service. */
bool carry_begins_for(const struct store_tx *tx, const Pb__Service *s);
/** For the leader's pass: stops the tasks that are in a copy's way, or drops a copy that nobody wants. */
void carry_reconcile(struct store_tx *tx, const Pb__VolumeGroup *g);
