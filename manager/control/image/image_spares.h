/**
 * Decides which further nodes need a service's images, so that its tasks can start again without a
 * registry. A standby's node needs the images of the tasks that would move there, and each image in
 * use needs two nodes that are up and not drained. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Indexes of the store. They are valid until its next change. */
struct spares_survey {
	const struct store *store;
	struct store_tx *tx;       /* empty; for functions that read through a transaction */
	struct ordered_map images; /* by the hash of a digest or a full name, and then by ID */
	struct ordered_map groups; /* those with a standby: by their primary, and then by ID */
};
struct spares_survey spares_survey_take(const struct store *store);
void spares_survey_fini(struct spares_survey *survey);

/** What has gone wrong with a service's earlier copies. It makes the next choice another one. */
struct spare_failures {
	unsigned n;
	uint64_t last_node_id;
};

struct spare_copy {
	uint64_t node_id;
	uint64_t image_id; /* of its row in the store */
	char *reference;   /* what the node is to pull */
};

/**
 * Chooses one copy that the service lacks, and returns false if there is none or no node suits it.
 * The caller frees ret->reference. Nodes are searched only if a copy is missing.
 */
bool spares_choose(const struct spares_survey *survey, const Pb__Service *service,
		   struct spare_failures failures, struct spare_copy *ret);

/** Whether the node, which may be NULL, can send and receive images. */
bool spares_node_is_up(const Pb__Node *n);
bool spares_node_is_drained(const Pb__Node *n);
bool spares_node_has_image(uint64_t node_id, const Pb__Image *image);
/** Returns the node of the group's standby of either kind, or 0. The group may be NULL. */
uint64_t spares_standby_of(const Pb__VolumeGroup *g);
