/**
 * Converts a StackSpec to the API requests that `docker stack deploy` would send for the same stack
 * file, so that a test can compare our Compose loader with Docker's.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <jansson.h>

/**
 * Returns {"networks": […], "secrets": […], "configs": […], "services": […]}. Lists are sorted as
 * Docker's CLI sorts them: by name, or by published port.
 */
json_t *docker_api_from_stack(const Pb__StackSpec *s);
/**
 * Returns `j` without the members that are null, false, zero or empty, at any depth. Takes
 * ownership of `j`.
 */
json_t *docker_api_trim(json_t *j);
