/**
 * Lets equal steps of builds that run side by side take turns, so that the second finds the first
 * one's layer. Otherwise each would make its own, and the next build would change one of the images.
 */
#pragma once

#include "runtime/builder/step.h"

/** Waits until no other step has the turn for `key`. Returns false if the build is canceled first. */
bool step_turn_take(const struct step *s, const char *key);
void step_turn_release(const char *key);
