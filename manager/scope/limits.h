/**
 * A gift reaches no further than the use for which it was given: the same nodes, no more of a mount,
 * backups that are kept as long. Each such limit is a short text. One of the form "WHAT >= NUMBER"
 * or "WHAT <= NUMBER" is also met by a stricter number.
 *
 * Project.given stores the limits of each use as one more item, "limit of PHRASE: LIMIT; LIMIT".
 * This module does no I/O.
 */
#pragma once

#include "manager/scope/outside.h"

/** Adds a limit to the use. */
void limits_add(struct outside_use *use, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));
/** Returns the item that records the use's limits. The caller frees it. */
char *limits_format_item(const struct outside_use *use);
/** Whether the item only records that a use has no limits. */
bool limits_item_is_empty(const char *item);
/** Whether the list records limits for the phrase, if only that there are none. */
bool limits_are_recorded(const Pb__ProjectGifts *gifts, const char *phrase);
/** Records for the phrase `to` all limits that the list has for `from`. */
void limits_copy(Pb__ProjectGifts *gifts, const char *from, const char *to);
/**
 * Returns NULL if the use meets all the limits of some item for `phrase`, or if there is no such
 * item. Otherwise it returns a limit that is not met, which the caller frees.
 */
char *limits_find_unmet(const Pb__ProjectGifts *gifts, const char *phrase,
			const struct outside_use *use);
