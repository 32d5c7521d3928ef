/** What a deployment does about published ports, before and after it is sent. */
#pragma once

#include "cli/client/watch.h"
#include "cli/output/output.h"

/** Expands the stack's port ranges if a manager might not understand them. */
int ports_fit_to_cluster(struct client *c, Pb__StackSpec *spec, struct sw_error *err) SW_MUST_CHECK;
/** Warns about the services' ports that hosts have kept. Can also print where the ports are. */
int ports_report(struct cli *cli, const struct watch *observed, bool prints_addresses,
		 struct sw_error *err) SW_MUST_CHECK;
