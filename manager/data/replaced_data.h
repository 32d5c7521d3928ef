/** The risk of a carry that takes the place of written data. */
#pragma once

#include "manager/data/review.h"

/** Call this before the copy of `from` to `to` begins. The slot is one that mounts `to`. */
void replaced_data_judge(struct data_review *r, const Pb__VolumeCopy *from, const char *to,
			 uint64_t service_id, uint32_t slot);
