#include "base/blocking.h"

#include "base/log.h"

#include <stddef.h>

static _Thread_local bool on_loop_thread;

bool sw_set_loop_thread_flag(bool is_loop_thread)
{
	bool previous = on_loop_thread;

	on_loop_thread = is_loop_thread;
	return previous;
}

void sw_warn_if_on_loop_thread(const char *function)
{
	if (on_loop_thread)
		sw_warn("blocking call on the event loop", SW_STR("in", function));
}
