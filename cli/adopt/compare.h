/**
 * Compares what Docker runs with what would run here, in both directions. Docker's side becomes a
 * spec, both specs get the same defaults and spelling, and then every field counts unless a table
 * excuses it. Does no I/O. The JSON comes from a node, and is not trusted.
 *
 * The results are string vectors of phrases such as "the variable A", or NULL if
 * nothing differs. They hold no value that may be a password. The caller frees them.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <jansson.h>
#include <stdbool.h>

/** `container` runs, and belongs to a Compose project. It and `image` are as `inspect` shows them. */
char **compare_with_container(const Pb__ServiceSpec *planned, bool is_built,
			      const json_t *container, const json_t *image);
/** `spec` is that of a service of Docker's swarm. */
char **compare_with_service(const Pb__ServiceSpec *planned, const json_t *spec);

/** False while the container is stopped, or waits to be restarted. */
bool container_has_bound_ports(const json_t *container);
/** Appends the ports that the container has bound, or would bind if it ran, under the given name. */
void container_add_ports(const json_t *container, const char *name, Pb__PortConfig ***ports,
			 size_t *n);
