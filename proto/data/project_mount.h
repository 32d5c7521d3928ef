/**
 * The sources of mounts that belong to a stack's project. `./html` in the stack "shop" becomes
 * PROJECTS_DIR "/shop/files/html", and `../lib` becomes PROJECTS_DIR "/shop/parent-1/lib". So the
 * managers treat them like any host path, and the path is the same wherever swarmctl runs. A node
 * with another state directory replaces the prefix.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

#define PROJECTS_DIR "/var/lib/swarm/projects"
/** Begins the message of a running task whose mounts differ from what was sent. */
#define PROJECT_NOTICE_PREFIX "project files: "

/**
 * `name` is clean, and relative to the project's directory. An absolute one gives the place to which
 * that host path is taken over. The caller frees the result.
 */
char *project_source_path(const char *stack, const char *name);
/** Whether a mount that has `project` is well formed. The functions below require that. */
bool project_mount_is_valid(const Pb__Mount *m);
/** The caller frees the result. */
char *project_mount_stack(const Pb__Mount *m);
/** The source below the stack's directory, such as "files/html". */
const char *project_mount_place(const Pb__Mount *m);
/** The source as a stack file spells it, such as "./html". The caller frees the result. */
char *project_mount_name(const Pb__Mount *m);
bool project_tree_is_valid(const char *tree);
