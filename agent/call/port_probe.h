/**
 * Checks many ports concurrently. This blocks, so call it on a thread. A TCP port is probed by
 * opening and closing a connection. There is no request that every UDP service answers, so a UDP
 * port is sent an empty datagram, and silence proves nothing.
 */
#pragma once

#include "proto/probe.pb-c.h"

/**
 * Fills the `n` results, which the caller has initialised. Stops at `deadline_ms` (on the clock of
 * sw_mono_ms) or when `cancel_fd` becomes readable, and leaves the remaining results as
 * PROBE_NOT_TRIED. A negative `cancel_fd` is ignored.
 */
void port_probe(Pb__ProbeTarget *const *targets, Pb__ProbeResult *const *results, size_t n,
		uint64_t deadline_ms, int cancel_fd);
