/**
 * Gives access to the input, output and terminal of a container's first process, through its shim
 * (the parent process). It works only for standalone containers, those that belong to no service.
 * Nothing here blocks.
 */
#pragma once

#include "runtime/container/container.h"

/** Returns a descriptor for writing to the container's input, or -1 if that is not open. */
int rt_attach_input(const struct rt_container *c);
/**
 * Has the shim copy the container's future stdout and stderr to the pipes `out` and `error`, which
 * the caller still owns. If `last_input` is set, the container reads end of file once the
 * descriptors from rt_attach_input are closed.
 */
int rt_attach_output(const struct rt_container *c, int out, int error, bool last_input,
		     struct sw_error *err) SW_MUST_CHECK;
int rt_attach_resize(const struct rt_container *c, unsigned rows, unsigned columns,
		     struct sw_error *err) SW_MUST_CHECK;
