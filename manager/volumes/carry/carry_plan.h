/** Chooses which data a request has copied to which new name, and begins those copies (carry.h). */
#pragma once

#include "manager/data/review.h"

/**
 * For --carry-data: copies the data of the review's losses, and says so in `reply`. If there are none,
 * this copies what the stack's current generation has offered, and nothing older.
 */
int carry_plan_losses(struct data_review *r, uint64_t stack_id, Pb__StackApplyReply *reply,
		      struct sw_error *err) SW_MUST_CHECK;
/** Likewise, for the pairs in the review's terms. */
int carry_plan_pairs(struct data_review *r, Pb__StackApplyReply *reply,
		     struct sw_error *err) SW_MUST_CHECK;
/** Notes which losses a later --carry-data may copy. */
void carry_plan_record_offers(const struct data_review *r, uint64_t generation);
/** For `volume carry`. The caller restarts the services for which carry_begins_for then holds. */
int carry_plan_request(struct store_tx *tx, const Pb__VolumeCarryRequest *request,
		       Pb__VolumeCarryReply *reply, struct sw_error *err) SW_MUST_CHECK;
