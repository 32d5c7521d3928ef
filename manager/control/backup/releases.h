/**
 * A release is what one deploy of a stack consists of: its specs, and the built images and sent files
 * that they use (docs/protocols/saved-cluster.md). This module does no I/O.
 */
#pragma once

#include "base/strmap.h"
#include "manager/data/release_spec.h"
#include "proto/saved_cluster.pb-c.h"

/** As a generation, this means the current one with the secrets and configs as they are now. */
#define RELEASE_CURRENT UINT64_MAX
/** Returns NULL if the stack no longer has that generation. Free the result with release_free. */
Pb__KeptRelease *release_make(const struct store *s, const Pb__Stack *stack, uint64_t generation);
/** Wipes the secrets too. `release` is a Pb__KeptRelease, or NULL. */
void release_free(void *release);

/** Collects the images and trees of tasks, each once. Only `release` is set at first. */
struct release_uses {
	Pb__KeptRelease *release; /* gets them; borrowed */
	bool includes_unknown;    /* also the images that no node has, which may be a registry's */
	struct sw_strmap seen;
};
void release_uses_add(struct release_uses *uses, const struct store *s, const Pb__TaskSpec *task);
void release_uses_fini(struct release_uses *uses);

/** Makes the request that deploys the release, whose spec it takes. The caller frees *ret. */
int release_make_request(const struct store *s, const char *stack, Pb__KeptRelease *release,
			 Pb__StackApplyRequest **ret, struct sw_error *err) SW_MUST_CHECK;
