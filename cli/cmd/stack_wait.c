/* The wait that follows the replacement of a project's data. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/wait.h"

int volume_await_stack(struct cli *cli, const char *name, struct sw_error *err)
{
	sw_auto(object_list) struct object_list stacks = {0};

	if (cli_fetch_all(cli, PB__KIND__KIND_STACK, &stacks, err) != 0)
		return err->code;
	cli_waiting(cli)->has_replaced_data = true;
	for (size_t i = 0; i < stacks.n_items; i++) {
		const Pb__Stack *stack = (const Pb__Stack *)stacks.items[i];

		if (sw_streq(stack->name, name) && !stack->removing)
			return wait_until_converged(cli_waiting(cli), stack->id, 0,
						    /* rollback_requested */ true, err);
	}
	return 0;
}
