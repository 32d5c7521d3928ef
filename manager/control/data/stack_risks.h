/** The steps of a deploy that deal with its risks (manager/data/review.h), in their order. */
#pragma once

#include "manager/control/deploy/deployment.h"

/** Checks the request's terms, and gives its spec the mounts, backups and standbys that it inherits. */
int stack_risks_begin(struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
/** Compares the new specs with the old ones, and begins the copies that the request asks for. */
int stack_risks_compare(struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
/** Puts the risks into the reply. If the terms hold the deploy, this empties its transaction. */
int stack_risks_finish(struct deployment *d, struct sw_error *err) SW_MUST_CHECK;
/** Does all that for the change to the service reply->id. Call it last. `terms` may be NULL. */
int service_risks_settle(struct control *c, struct store_tx *tx, const Pb__RiskTerms *terms,
			 Pb__IdReply *reply, struct sw_error *err) SW_MUST_CHECK;
/** The same for its rollback, which no guard or backup may stop. */
int service_risks_settle_rollback(struct control *c, struct store_tx *tx,
				  const Pb__RiskTerms *terms, Pb__IdReply *reply,
				  struct sw_error *err) SW_MUST_CHECK;
/** Whether `reply` is that of a change which was held for its risks. */
bool stack_risks_have_held(const ProtobufCMessage *reply);
