/** Keeps a plain deploy from starting empty, or as a second writer, beside a Docker on the nodes. */
#pragma once

#include "cli/client/cli.h"

/**
 * Fails if the project has no `deployed` service yet while Docker runs one of its name, unless the
 * command has --beside-docker. Also fails if its move from Docker is unfinished, or if Docker runs it
 * on a host path that it would write to here. Warns about each port that it would take from Docker,
 * and each volume that would start empty while Docker has one of its name.
 *
 * Makes no call for a deployed project without new mounts or ports. `one_off` is NULL, or the key of
 * a service that is only run once, and so does not publish its ports.
 */
int docker_data_check(struct cli *cli, const Pb__StackSpec *spec,
		      const struct object_list *deployed, const char *one_off,
		      struct sw_error *err) SW_MUST_CHECK;
/**
 * For a cluster that has just been created: returns the names of the projects and stacks that Docker
 * runs on its node, or NULL if there are none, or if that can't be found out. The caller frees them.
 */
char **docker_data_list_projects(struct cli *cli);
