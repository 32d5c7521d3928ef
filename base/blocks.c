#include "base/blocks.h"

#include "base/log.h"

#include <stddef.h>

static _Thread_local bool runs_event_loop;

bool sw_blocks_watch(bool is_loop_thread)
{
	bool previous = runs_event_loop;

	runs_event_loop = is_loop_thread;
	return previous;
}

void sw_blocks(const char *function)
{
	if (runs_event_loop)
		sw_warn("blocking call on the event loop", SW_STR("in", function));
}
