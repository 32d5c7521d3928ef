/** Tells the user where a stack's published ports can be reached. */
#pragma once

#include "cli/output/output.h"

/** Prints one line for each port or range. `tasks` are the stack's tasks. */
int addresses_print(struct cli *cli, uint64_t stack_id, const struct object_list *tasks,
		    struct sw_error *err) SW_MUST_CHECK;
