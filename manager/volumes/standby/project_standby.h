/** Keeps the standbys of x-swarm-standby on one node, which can then give them one instant. */
#pragma once

#include "manager/volumes/row.h"

/**
 * Returns the node that is to have the group's standby, or 0 if its project has no say in that.
 * `is_old_fit` tells whether the group has a standby that could stay, were the group alone.
 */
uint64_t project_standby_choose_node(const struct store_tx *tx, const Pb__VolumeGroup *g,
				     bool is_old_fit);
/** Data that its project has left behind keeps its standby, but must not hold up the project's. */
void project_standby_release_if_left(const struct store_tx *tx, Pb__VolumeGroup *g);

/* The caller frees the results of these. */
/** Returns the project's command for a promotion of the group, or NULL if it has no such standby. */
char *project_standby_advise(const Pb__VolumeGroup *g);
/**
 * For the first group of a project whose standbys can't have one instant, says why. Otherwise returns NULL.
 * Sets `ret_command` if a move leads to one.
 */
char *project_standby_explain_split(const struct store *s, int64_t now_ms, const Pb__VolumeGroup *g,
				    char **ret_command);
