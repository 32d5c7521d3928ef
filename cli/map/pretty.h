/**
 * `inspect --pretty`: turns an object in Docker's JSON format into indented, human-readable text.
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/** `type` is "service", "node", "secret" or "config". */
void pretty_print(const char *type, const json_t *object, struct sw_buf *out);
