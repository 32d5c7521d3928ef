/** Says what to write instead of a part of Traefik's labels that Swarm can't apply. */
#pragma once

#include "base/error.h"

/** `option` is lowercase, such as "ratelimit.average". Fails with SW_EUNSUPP. */
int traefik_refuse(const char *option, struct sw_error *err);
