/** Keeps a service on one node, for a reason that the managers don't know. */
#pragma once

#include "proto/types.pb-c.h"

/** Adds the constraint "node.id == ID", unless the service has it. */
void service_spec_pin(Pb__ServiceSpec *s, uint64_t node_id);
