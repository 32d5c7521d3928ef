/** What a service's spec says about how its tasks are replaced (docs/lifecycle.md). Does no I/O. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** The lines that give a web service with local data the safe defaults of other services. */
#define SAFE_UPDATE_LINES "deploy: {update_config: {order: start-first, failure_action: rollback}}"

/** Whether the config, which may be NULL, leaves the order to the defaults. */
bool update_omits_order(const Pb__UpdateConfig *c);
bool update_omits_failure_action(const Pb__UpdateConfig *c);
/** Whether its defaults are those of "A bad release" in docs/lifecycle.md, and not Docker's. */
bool spec_has_safe_defaults(const Pb__ServiceSpec *spec);
/** Whether the service has Compose's rules, and leaves the order of its updates to them. */
bool spec_has_default_order(const Pb__ServiceSpec *spec);
/**
 * Takes back `omits_order` and `omits_failure_action` where they make no difference, or where a
 * manager that may lead in this format would not know them.
 */
void spec_fit_omitted_keys(Pb__ServiceSpec *spec, uint32_t format);
/** Whether the spec asks for new tasks to start before the old ones stop. */
bool spec_asks_to_start_first(const Pb__ServiceSpec *spec);
/**
 * Whether the spec has SAFE_UPDATE_LINES under Compose's rules. They say that two versions can use
 * the service's data, so the data is no reason to stop first, or not to roll back.
 */
bool spec_shares_its_data(const Pb__ServiceSpec *spec);
/** Whether the spec has a route, or a port that is usual for a web application. */
bool spec_looks_like_web(const Pb__ServiceSpec *spec);
/** Whether two tasks of one slot would compete for something other than their data. */
bool spec_tasks_compete(const Pb__ServiceSpec *spec);
/** Returns the first mount through which the tasks can change lasting files, or NULL. */
const Pb__Mount *spec_writable_mount(const Pb__ServiceSpec *spec);

/** The container's TCP ports that the spec publishes or, if there are none, exposes. */
struct known_ports {
	uint32_t numbers[8];
	size_t n;
	bool are_published;
};
struct known_ports spec_known_ports(const Pb__ServiceSpec *spec);
