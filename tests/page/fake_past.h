/** Makes up the past of the simulated cluster: its history, its logs and its access log. */
#pragma once

#include "proto/rpc/rpc.h"

extern const struct rpc_method fake_past_methods[];
