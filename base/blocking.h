/**
 * Keeps blocking calls off the event loop. Put SW_WARN_IF_ON_LOOP_THREAD() at the start of every
 * function that may wait for a disk, a server or another program. If such a function is called on
 * an event loop's thread, the macro logs a warning, which makes the integration tests fail. On a
 * slow disk, a blocking call on the loop would make the node miss its heartbeats, and the managers
 * would start the node's tasks elsewhere.
 */
#pragma once

#include <stdbool.h>

#define SW_WARN_IF_ON_LOOP_THREAD() sw_warn_if_on_loop_thread(__func__)

/** Logs a warning if this thread runs an event loop. */
void sw_warn_if_on_loop_thread(const char *function);

/** Records whether this thread runs an event loop. Returns the previous value. */
bool sw_set_loop_thread_flag(bool is_loop_thread);

/** The cleanup function of SW_ALLOW_BLOCKING: restores the flag that the macro cleared. */
static inline void sw_restore_loop_thread_flag(const bool *previous)
{
	(void)sw_set_loop_thread_flag(*previous);
}

/** Allows blocking calls until the end of the scope. Explain each use in a comment. */
#define SW_ALLOW_BLOCKING()                                                                      \
	__attribute__((cleanup(sw_restore_loop_thread_flag), unused)) bool sw_was_loop_thread_ = \
		sw_set_loop_thread_flag(false)
