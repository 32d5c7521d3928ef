/**
 * The spec of a stack's release, with the contents of its secrets and configs, and the name that
 * follows from it (docs/protocols/kept-cluster.md). This module does no I/O.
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
/** Gives the spec's secrets and configs the contents that they have now. */
void release_renew_files(const struct store_tx *tx, uint64_t stack_id, Pb__StackSpec *spec);
/** Gives the spec's secrets and configs the contents that they had just before that entry of the history. */
void release_take_files_before(const struct store *s, uint64_t number, Pb__StackSpec *spec);

/** Sets Stack.digest. `spec` is that of the current generation, with its secrets and configs. */
void release_set_name(struct store_tx *tx, uint64_t stack_id, const Pb__StackSpec *spec);
/** Gives the stack's release another name if `tx` has updated one of its secrets or configs. */
void release_rename(struct store_tx *tx, uint64_t stack_id);
/** Returns "" if the stack's release has no name. The caller frees the result. */
char *release_name_of(const Pb__Stack *stack);
