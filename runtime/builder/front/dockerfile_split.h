/** Splits a Dockerfile instruction into its name, flags and arguments. Private to dockerfile.c. */
#pragma once

#include "runtime/builder/front/dockerfile.h"

/** Fills in *node from `line`. Does not set the node's position, original text or heredocs. */
int bld_split_instruction(const char *line, char escape, struct bld_ast_node *node,
			  struct sw_error *err);

bool bld_is_space(char c);
