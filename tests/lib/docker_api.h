/**
 * Converts a StackSpec to the create requests that Docker's CLI derives from the same file, in
 * order to compare the two.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <jansson.h>

/**
 * Returns {"networks": […], "secrets": […], "configs": […], "services": […]}. Lists are sorted as
 * Docker's CLI sorts them: by name, or by published port.
 */
json_t *docker_api_stack(const Pb__StackSpec *s);
/** Removes empty values: nulls, zeros, empty strings, lists and objects. Takes ownership of `j`. */
json_t *docker_api_trim(json_t *j);
