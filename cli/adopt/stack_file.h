/** Writes what Docker's swarm mode runs as a stack file. Does no I/O. */
#pragma once

#include "base/error.h"

#include <jansson.h>

/** The arrays are as Docker's API lists them. They come from a node, and are not trusted. */
struct docker_stack {
	const char *name;
	const json_t *services; /* the stack's own; only their `Spec` counts */
	/* All of Docker's, also the swarm's "host" and "bridge", which it gives only by ID. */
	const json_t *networks;
	const json_t *nodes;
};

/**
 * Sets *ret to a file that `stack deploy` turns into the same services, with the same names for
 * services, networks and volumes. The caller frees it. Secrets and configs are declared as external,
 * and so are the networks and volumes that the stack did not create. A constraint on `node.id` names
 * the host instead. Fails, and names the service and the setting, if a file can't say something.
 *
 * Loading the file takes no value from a variable or another file. Values are checked only for
 * their types, so load it before relying on it. A variable that Docker unsets (a name without "=")
 * is left out, and listed under `x-unset-in-docker`. Docker's default bridge becomes a bridge
 * network of the stack.
 */
int stack_file_write(const struct docker_stack *stack, char **ret,
		     struct sw_error *err) SW_MUST_CHECK;
