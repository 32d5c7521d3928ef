/** What a cluster has of a stack, which a deploy compares its files with. */
#pragma once

#include "cli/output/output.h"

struct deployed {
	uint64_t stack_id; /* 0 if there is no such stack */
	uint64_t generation;
	struct object_list services;
};

/** Sets only the ID and the generation. */
int deployed_find(struct cli *cli, const char *name, struct deployed *ret,
		  struct sw_error *err) SW_MUST_CHECK;
/** Replaces all of *ret, which starts zeroed. The caller frees it, even after an error. */
int deployed_fetch(struct cli *cli, const char *name, struct deployed *ret,
		   struct sw_error *err) SW_MUST_CHECK;
void deployed_fini(struct deployed *d);
/** Starts the call of deployed_find, and with a `stack_id` those of deployed_fetch (client.h). */
void deployed_read_ahead(struct client *c, const char *name, uint64_t stack_id);
