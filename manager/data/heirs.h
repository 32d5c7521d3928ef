/**
 * Finds the new service that takes the place of a removed one. Nothing in a file says that a service
 * was renamed, so this goes by its key, its image and the paths at which it mounts something.
 */
#pragma once

#include "manager/data/review.h"

struct heirs {
	const char *stack;
	/* Each maps to a service that the transaction creates. */
	struct sw_strmap by_key;
	struct sw_strmap by_image_and_target, by_target, by_image;
	struct sw_strmap removals; /* a key -> the last place of a removed service that had it */
};

/** Indexes the new services by their keys. */
struct heirs heirs_make(const struct data_review *r);
/** Notes that the project once had the place's service. The place is borrowed. */
void heirs_note_removal(struct heirs *h, const Pb__DataPlace *p);
/** Offers the new services as the heirs of services with other keys. Note all removals first. */
void heirs_add_candidates(struct heirs *h, struct data_review *r);
void heirs_fini(struct heirs *h);

/** Returns the service's name in its stack's file, which is a part of `service`. */
const char *service_key(const char *stack, const char *service);
/** Returns the new service with the key of the place's, or NULL. */
const Pb__Service *heirs_find_namesake(const struct heirs *h, const Pb__DataPlace *p);
/** Returns a candidate that has the place's image and also mounts something at its path, or NULL. */
const Pb__Service *heirs_find_twin(const struct heirs *h, const Pb__DataPlace *p);
/**
 * Returns the likeliest candidate, or NULL. A new service that merely appears in the same deploy is a
 * weaker sign, so that counts only if the place `is_removed_now`.
 */
const Pb__Service *heirs_find(const struct heirs *h, struct data_review *r, const Pb__DataPlace *p,
			      bool is_removed_now);
/** Whether the heir has neither the key nor the image of the place's service. */
bool heirs_is_guess(const struct heirs *h, const Pb__DataPlace *p, const Pb__Service *heir);
