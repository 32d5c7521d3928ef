/**
 * Any router may list one of Traefik's middlewares, and a forwardAuth gets the cookies of that
 * router's visitors. So defining one that another project lists is a use (outside.h).
 */
#pragma once

#include "manager/scope/outside.h"

/** Adds a use if the label with this key could lead another project's visitors to a login. */
void shared_middlewares_add(struct outside *o, const char *key);
