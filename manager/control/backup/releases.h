/**
 * A release is what one deploy of a stack consists of: its specs, and the built images and sent files
 * that they use (docs/protocols/kept-cluster.md). This module does no I/O.
 */
#pragma once

#include "base/strmap.h"
#include "manager/store/tx.h"
#include "proto/kept.pb-c.h"

/** Sets Stack.digest. `spec` is that of the current generation, with its secrets and configs. */
void release_set_name(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *spec);
/** Gives the stack's release another name if `tx` has updated one of its secrets or configs. */
void release_rename(struct store_tx *tx, uint64_t stack_id);
/** Makes up for earlier leaders, which gave no names, or kept them after such an update. */
void release_name_older_stacks(struct store_tx *tx);
/** Returns "" if the stack's release has no name. The caller frees the result. */
char *release_name_of(const Pb__Stack *stack);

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
/** Gives the spec's secrets and configs the contents that they had just before that entry of the history. */
void release_take_files_before(const struct store *s, uint64_t number, Pb__StackSpec *spec);
