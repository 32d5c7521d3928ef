/**
 * Prints JSON as the YAML of a stack file. Unlike the printer of `stack config`, it keeps the order
 * of keys, and takes any text.
 */
#pragma once

#include "base/buf.h"

#include <jansson.h>

/** Appends the members of `object`. Every string reads back as it is, also after interpolation. */
void stack_file_append_yaml(struct sw_buf *out, const json_t *object);
