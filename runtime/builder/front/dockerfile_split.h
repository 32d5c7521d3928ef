/** Splits a Dockerfile instruction into its name, flags and arguments. Private to dockerfile.c. */
#pragma once

#include "runtime/builder/front/dockerfile.h"

/** Fills in `n` from `line`, except for its position, original text and heredocs. */
int bld_node_split(const char *line, char escape, struct bld_node *n, struct sw_error *err);

bool bld_is_blank(char c);
