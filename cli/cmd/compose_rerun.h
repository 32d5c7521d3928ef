/** What `up` and `run` do about containers that have exited, just before they deploy. */
#pragma once

#include "cli/cmd/compose_view.h"

/**
 * Makes the coming deploy of `stack` run its finished services again, in the order of their
 * dependencies. The view must be fresh, and have all containers selected.
 */
int compose_rerun_finished(struct cli *cli, struct compose_view *v, Pb__StackSpec *stack,
			   struct sw_error *err) SW_MUST_CHECK;
/** Removes the exited containers of `run`, which are orphans to Compose. The view needs only a name. */
int compose_remove_exited_one_offs(struct cli *cli, struct compose_view *v,
				   struct sw_error *err) SW_MUST_CHECK;
