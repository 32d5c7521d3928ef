/** Finds the routes that a change leaves with fewer guards. This module does no I/O. */
#pragma once

#include "manager/store/tx.h"

/** The kinds of guards, as bits. */
enum { GUARD_PASSWORD = 1, GUARD_LOGIN = 2, GUARD_ADDRESSES = 4 };
unsigned guards_of_rule(const Pb__HttpRule *rule);
/** Returns the kinds that `after` lacks. A guard that gives way to another kind is no loss. */
unsigned guards_lost(unsigned before, unsigned after);
/** Returns a phrase for the first of the kinds, such as "password". */
const char *guards_name(unsigned kinds);

/** Returns the rule of `sites` that gets the requests of `old` by one scheme, or NULL. */
const Pb__HttpRule *lost_guards_find_heir(const Pb__HttpRule *old, bool secure,
					  Pb__HttpSite *const *sites, size_t n_sites);
/** Returns the kinds of guards of `old` without which the sites serve its requests. */
unsigned lost_guards_of_rule(const Pb__HttpRule *old, Pb__HttpSite *const *sites, size_t n_sites);

struct lost_guard {
	const Pb__Service *service; /* as the store has it; NULL if it has been removed */
	const Pb__HttpRule *rule;   /* as it was; only its address is certain to be set */
	const char *guard;          /* a phrase for what it loses */
	bool is_open;               /* no guard is left */
	bool is_side_effect;        /* the service itself does not change */
};
/**
 * Calls `visit` before it returns. A route with a rule for each scheme is visited twice. Guarded
 * addresses of `project` that the transaction closes are added to its record.
 */
void lost_guards_find(struct store_tx *tx, const char *project,
		      void (*visit)(void *arg, const struct lost_guard *), void *arg);

/** Adds the guarded addresses of a site that is being removed to its project's record. `site` may be NULL. */
void lost_guards_remember(Pb__Project *record, const Pb__HttpSite *site);
/** Like lost_guards_find, for those of the project's addresses that the transaction serves again. It forgets them. */
void lost_guards_find_returning(struct store_tx *tx, const char *project,
				void (*visit)(void *arg, const struct lost_guard *), void *arg);
