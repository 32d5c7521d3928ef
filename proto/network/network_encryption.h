/** Managers and agents must agree on this, because only an encrypted network's view has its keys. */
#pragma once

#include "proto/msg.h"
#include "proto/types.pb-c.h"

/** As in Docker, any value enables encryption, so that a mistyped one never leaves traffic in the clear. */
static inline bool network_asks_for_encryption(const Pb__NetworkSpec *spec)
{
	return msg_kv_get(spec->driver_opts, spec->n_driver_opts, "encrypted") != NULL;
}
