/**
 * A cluster's level is the version of its data format, and determines what the managers may store.
 * Levels are numbered like releases, for example 0.2. Every node must support the cluster's level.
 *
 * During an upgrade, nodes that run different releases must work together. A new kind of data is
 * stored only after all nodes support it. Each incompatible change therefore has a row in level.c
 * that names the release in which the change was introduced. The cluster's level never decreases,
 * and only the leader raises it (manager/leader/upgrade.h). This module does no I/O.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

#define LEVEL(major, minor) ((uint32_t)(major) << 16 | (uint32_t)(minor))

enum { LEVEL_FIRST = LEVEL(0, 1) }; /* assumed when a message's level field is unset */

/** This program's release number, and the range of cluster levels that it supports. */
extern const char program_version[];
extern const uint32_t highest_supported_level, lowest_supported_level;

/** A field or message that may only be stored at level `min_level` or higher. */
struct level_requirement {
	uint32_t min_level;
	const ProtobufCMessageDescriptor *message;
	const char *field; /* NULL for the whole message */
};
/** Has one row for each incompatible change, and ends with a zeroed row. */
extern const struct level_requirement level_requirements[];

/** A level as text, such as "0.2". */
struct level_text {
	char text[12];
};
struct level_text level_text(uint32_t level);

/**
 * Returns the cluster's level, or highest_supported_level if `cluster` is NULL, because a new
 * cluster starts at the highest level.
 */
uint32_t level_of_cluster(const Pb__Cluster *cluster);
/**
 * Returns the highest level that the node supports. If the node runs both an agent and a manager,
 * the result is the lower of their two levels. Returns 0 for a worker that has not sent its
 * description yet.
 */
uint32_t level_of_node(const Pb__Node *n);

/**
 * Searches `m` and its nested messages for a field or message that needs a level above `level`.
 * Returns the row of `table` for the first one found, or NULL if there is none.
 */
const struct level_requirement *level_find_unsupported(const struct level_requirement *table,
						       uint32_t level, const ProtobufCMessage *m);
/**
 * Returns SW_EPRECOND if a program is too old for the cluster. `program_highest_level` is the
 * highest level that the program supports.
 */
int level_check_program_not_too_old(uint32_t program_highest_level, const Pb__Cluster *cluster,
				    struct sw_error *err) SW_MUST_CHECK;
/**
 * Returns SW_EPRECOND if the cluster is too old for a program. `program_lowest_level` is the lowest
 * level that the program supports.
 */
int level_check_cluster_not_too_old(uint32_t program_lowest_level, const Pb__Cluster *cluster,
				    struct sw_error *err) SW_MUST_CHECK;
