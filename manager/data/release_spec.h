/**
 * The spec of a stack's release, with the contents of its secrets and configs, and the name that
 * follows from it (docs/protocols/saved-cluster.md). This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Returns NULL if there is no such stack, or if it has never been deployed. */
const Pb__StackGeneration *release_find_current(const struct store *s, uint64_t stack_id);
/** Returns the generation's spec, with the contents that its files had. The caller frees it. */
Pb__StackSpec *release_load_spec(const struct store *store, const Pb__StackGeneration *g);
/** Wipes the secrets too. `spec` may be NULL. */
void release_free_spec(Pb__StackSpec *spec);

/** Adds the stack's own secrets and configs that the spec uses, but does not declare. */
void release_add_undeclared_files(const struct store_tx *tx, uint64_t stack_id,
				  Pb__StackSpec *spec);
/** Returns what the service runs now, if that is another program than a generation's spec `deployed`. Else NULL. */
const Pb__ServiceSpec *release_find_departure(const struct store_tx *tx, uint64_t stack_id,
					      const Pb__ServiceSpec *deployed);
/** Edits the current generation's spec to what runs now: the services, and the contents of secrets and configs. */
void release_take_present(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec);
/** Likewise, edits the spec of an entry's generation to what ran just before that entry of the history. */
void release_return_to_entry(const struct store_tx *tx, uint64_t stack_id, uint64_t number,
			     Pb__StackSpec *spec);

/** Sets Stack.digest. `spec` is that of the current generation, with its secrets and configs. */
void release_set_name(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *spec);
/** Gives the stack's release another name if `tx` has updated one of its secrets or configs. */
void release_rename(struct store_tx *tx, uint64_t stack_id);
/** Likewise for each stack in which `tx` gives a service another program, without a new generation. */
void release_follow_services(struct store_tx *tx);
/** Returns "" if the stack's release has no name. The caller frees the result. */
char *release_name_of(const Pb__Stack *stack);
