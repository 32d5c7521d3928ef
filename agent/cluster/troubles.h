/** Puts this agent's troubles (base/trouble.h) into the node's description. */
#pragma once

#include "proto/types.pb-c.h"

void troubles_describe(Pb__NodeDescription *description);
