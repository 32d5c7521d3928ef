/**
 * Gives access to the input, output and terminal of a container's main process. Access goes through
 * the shim, a helper that is the parent of the main process. These functions never block.
 */
#pragma once

#include "runtime/container/container.h"

/** Returns a descriptor for writing to the container's input, or -1 if the input is not open. */
int rt_attach_open_input(const struct rt_container *c);
/**
 * Asks the shim to copy the container's stdout and stderr to the pipes `out_fd` and `err_fd` from
 * now on. The caller still owns both descriptors. If `close_input` is set, the container's input
 * reaches EOF once all descriptors returned by rt_attach_open_input have been closed.
 */
int rt_attach_output(const struct rt_container *c, int out_fd, int err_fd, bool close_input,
		     struct sw_error *err) SW_MUST_CHECK;
/** Sets the size of the container's terminal. Returns SW_EPRECOND if there is no terminal. */
int rt_attach_resize_terminal(const struct rt_container *c, unsigned rows, unsigned columns,
			      struct sw_error *err) SW_MUST_CHECK;
