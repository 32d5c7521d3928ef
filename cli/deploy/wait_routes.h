/**
 * Ends a wait by looking at the site. A route must answer on some node if the command has added or
 * changed it, if it answered before the command, or if the command is a deploy that changes nothing.
 * A service that is stopped or has no replicas is excused.
 *
 * The managers hold a bad release back where another task can serve meanwhile. They can't where the
 * old task must stop first, as one with data must, or where only the route itself has changed.
 */
#pragma once

#include "cli/client/waiting.h"
#include "cli/deploy/wait_scope.h"

/** Whether any of these Pb__Service objects may have a route. */
bool routes_are_possible(const struct object_list *services);
/**
 * Notes the routes as they were before the change. `list` is NULL if there were none. A command that
 * calls none of these three functions is blamed for no route.
 */
void routes_note(struct waiting *waiting, const Pb__HttpListReply *list);
/** The same for the routes of one service, which it reads. */
int routes_note_service(struct waiting *waiting, const Pb__Service *s,
			struct sw_error *err) SW_MUST_CHECK;
/** The same for all routes, for a command that learns only afterward which services it affects. */
int routes_note_all(struct waiting *waiting, struct sw_error *err) SW_MUST_CHECK;
/** Whether the command has added the route, or has changed where it leads or its guards. */
bool route_is_new(const struct waiting *waiting, const Pb__HttpAddress *a);

/**
 * Call this once the services have converged. Gives the routes some time to answer, but does not wait
 * for certificates, because DNS may be set up later. If a route fails, says why and what to do, and
 * sets the exit status to EXIT_PAUSED if it answered before. Otherwise sets *ret to the routes as they
 * were last seen, or to NULL if there was nothing to look at. The caller frees them.
 */
int routes_await(struct waiting *waiting, const struct wait_scope *scope, uint64_t stack_id,
		 Pb__HttpListReply **ret, struct sw_error *err) SW_MUST_CHECK;
/** Names the routes that no longer answer, after the wait has failed with `err`. Returns err->code. */
int routes_explain_failure(struct waiting *waiting, const struct wait_scope *scope,
			   uint64_t stack_id, struct sw_error *err) SW_MUST_CHECK;
