/** The parts of a container's JSON that container.c assembles. `j` is the object so far. */
#pragma once

#include "cli/map/map.h"
#include "proto/container/compose_container.h"

/** Whether Docker's swarm mode would have made the container, and not Compose or `docker run`. */
static inline bool is_swarm_mode_task(const Pb__Container *c)
{
	return c->revision->task->standalone == NULL && !is_compose_container(c->assignment);
}

/* ---- container_mounts.c ---- */

/** Writes Mounts. HostConfig must have the mounts as the client of a plain container wrote them. */
void write_container_mounts(json_t *j, const Pb__Container *c);

/* ---- container_networks.c ---- */

/** Writes NetworkSettings, and completes the ports in Config and HostConfig. */
void write_container_networks(json_t *j, const Pb__Container *c,
			      const struct docker_json_context *json_context);

/* ---- container_defaults.c ---- */

/** Adds the fields that Docker always has, and the values that it fills in at creation. */
void write_container_defaults(json_t *j, const Pb__Container *c);
/** Returns MaskedPaths and ReadonlyPaths, as a confined container has them. */
json_t *protected_paths_json(void);
