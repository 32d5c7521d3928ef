/** Tells the overlay's self-check what to probe. */
#pragma once

#include "overlay/kernel/path_probe.h"
#include "overlay/net.h"

/** Fills in a zeroed `probe`. It gets no path whose end on this host has yet to be set up. */
void net_plan_path_probe(const struct host_networking *net, struct path_probe *probe);
