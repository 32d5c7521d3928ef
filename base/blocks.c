#include "base/blocks.h"

#include "base/log.h"

#include <stddef.h>

static _Thread_local bool runs_event_loop;

bool sw_mark_loop_thread(bool is_loop_thread)
{
	bool previous = runs_event_loop;

	runs_event_loop = is_loop_thread;
	return previous;
}

void sw_warn_if_on_loop(const char *function)
{
	if (runs_event_loop)
		sw_warn("blocking call on the event loop", SW_STR("in", function));
}
