/**
 * `inspect --pretty`: formats an object, given as Docker's JSON, as human-readable, indented lines.
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/** `type` is "service", "node", "secret" or "config". */
void pretty_print(const char *type, const json_t *object, struct sw_buf *out);
