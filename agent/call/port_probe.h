/**
 * Checks many ports concurrently. This blocks, so call it on a thread. A TCP port is probed by
 * opening and closing a connection. UDP has no generic request, so an empty datagram is sent, and
 * only a refusal is conclusive.
 */
#pragma once

#include "proto/probe.pb-c.h"

/**
 * Fills the `n` results, which the caller has initialised. Targets that are not tried before
 * `deadline_ms` (on the clock of sw_mono_ms) or before `cancel_fd` becomes readable are left as
 * PROBE_NOT_TRIED. A negative `cancel_fd` is ignored.
 */
void port_probe(Pb__ProbeTarget *const *targets, Pb__ProbeResult *const *results, size_t n,
		uint64_t deadline_ms, int cancel_fd);
