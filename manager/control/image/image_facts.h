/** Checks what a node says about an image. A worker is not trusted, and neither is the image. */
#pragma once

#include "proto/types.pb-c.h"

/**
 * Returns a copy that is small, and safe to store and to show. Returns NULL if `claimed` is NULL, or
 * if its volumes can't be accepted, since a part of them would mislead. The caller frees the result.
 */
Pb__ImageFacts *image_facts_vet(const Pb__ImageFacts *claimed);
