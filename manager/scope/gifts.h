/**
 * A project's "gifts" are what it uses outside itself after a full operator's last deploy. An operator
 * who is limited to the project may keep those, and reach no further. Only projects that have had such
 * an operator keep the list, in Project.given.
 */
#pragma once

#include "manager/scope/outside.h"

/** Returns the project's committed list, or NULL if it keeps none. */
const Pb__ProjectGifts *gifts_of(const struct store *store, const char *project);
/** Whether the list, which may be NULL, allows the use. What may be written may also be read. */
bool gifts_allow(const Pb__ProjectGifts *gifts, const char *phrase);
/**
 * Returns a phrase for the first use that goes beyond the list, or NULL. The caller frees it. Sets
 * *ret_key to that use's key.
 */
char *gifts_find_missing(const Pb__ProjectGifts *gifts, const struct outside *o,
			 const char **ret_key);
/**
 * Returns the committed list, with what the project's committed services add to it: the names that
 * they hold on a network that another project has joined since, and the limits that release 0.4 did
 * not record. Returns NULL if the project keeps no list. The caller frees the result.
 */
Pb__ProjectGifts *gifts_complete(const struct store *store, const char *project);
/** Stores the result of gifts_complete, before `tx` takes away the services that it comes from. */
void gifts_store_complete(struct store_tx *tx, const char *project);
/** Returns the name of a limited operator who can change the project, or NULL. */
const char *gifts_find_writer(const struct store *store, const char *project);
/** Returns a copy of the list without the items that say nothing to a reader. The caller frees it. */
Pb__ProjectGifts *gifts_copy_to_show(const Pb__ProjectGifts *gifts);
/** Returns a list of all that the project uses after `tx`. The caller frees it. */
Pb__ProjectGifts *gifts_survey(const struct store_tx *tx, const char *project);
/**
 * Brings the project's list up to date after a full operator's change, if it keeps one. Returns a
 * phrase that newly gives root, which lasts as long as `tx`, or NULL.
 */
const char *gifts_renew(struct store_tx *tx, const char *project, bool keeps_earlier);
/** Notes the volumes that `tx` removes from projects that keep a list; see ProjectGifts. */
void gifts_note_removed_volumes(struct store_tx *tx);
/** Fails if the task has more than its project was given, as a full operator's `run` may. */
int gifts_check_task(const struct store *store, const Pb__Task *t,
		     struct sw_error *err) SW_MUST_CHECK;
/** Whether the project has been given this volume or host path, if only for reading. */
bool gifts_include_data(const struct store *store, const char *project, const char *name);
