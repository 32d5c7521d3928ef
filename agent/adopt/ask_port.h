/** Finds out what a client gets from TCP ports of this host. */
#pragma once

#include "proto/adopt.pb-c.h"

/**
 * Carries out ADOPT_ASK_PORTS: adds an answer to `reply` for each call. Asks the ports at once,
 * and blocks for a few seconds at most. An address that is not this host's counts as closed.
 */
void ask_ports(Pb__DockerCall *const *calls, size_t n, Pb__NodeAdoptReply *reply);
