/**
 * The leader's memory of the order in which deploys began, and of the latest one that has declared each
 * object (docs/protocols/deploy.md). It is no lock: nothing waits for it, and it may be forgotten at any
 * time. Forgetting begins a new epoch. This does no I/O.
 */
#pragma once

#include "base/ordered_map.h"
#include "base/rand.h"
#include "proto/store.pb-c.h"

enum { DEPLOY_CLAIMS_MAX = 100000 }; /* about 12 MB */

enum claim_cause { CLAIM_DEPLOY, CLAIM_REMOVAL, CLAIM_UPDATE, CLAIM_SCALE, CLAIM_STOP };

struct deploy_claim {
	uint64_t number; /* of the deploy; 0 = none */
	enum claim_cause cause;
	char actor[71]; /* who made the call; may be empty */
};

/** A zeroed struct is empty and usable. */
struct deploy_order {
	uint64_t epoch;       /* 0 until the first turn is handed out */
	uint64_t last_number; /* goes on growing in a new epoch */
	/* (a stack's hash, an object's hash) -> struct deploy_claim. Object 0 stands for all others. */
	struct ordered_map claims;
};

/**
 * An object of a stack. Names are kept only as hashes. With a service's name, KIND_IMAGE stands for its
 * image, and KIND_TASK for how many of its tasks run.
 */
struct deploy_subject {
	const char *stack;
	Pb__Kind kind;
	const char *name;
};

/** Frees the claims, and ends the epoch. */
void deploy_order_forget(struct deploy_order *o);
/** Does that if there are more than DEPLOY_CLAIMS_MAX. Call it after the claims of each deploy. */
void deploy_order_trim(struct deploy_order *o);
uint64_t deploy_order_get_epoch(struct deploy_order *o, struct sw_rand *rand);
uint64_t deploy_order_next_number(struct deploy_order *o);

/** Returns the latest claim that covers the subject. Its number is 0 if there is none. */
struct deploy_claim deploy_order_find(const struct deploy_order *o, struct deploy_subject subject);
/** These never replace a later claim. */
void deploy_order_claim(struct deploy_order *o, struct deploy_subject subject,
			const struct deploy_claim *claim);
/** Claims all that the stack has or may get, except for the `n_spared` named services. */
void deploy_order_claim_stack(struct deploy_order *o, const char *stack, char *const *spared,
			      size_t n_spared, const struct deploy_claim *claim);
