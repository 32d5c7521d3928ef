/**
 * The cluster's format version determines what the managers may store. Every node must support that
 * version. A format version is named after the release that introduced it, for example 0.2.
 *
 * During an upgrade, nodes that run different releases must work together. A new kind of data is
 * stored only after all nodes support it. Each incompatible change therefore has a row in
 * format_version.c that names the release in which the change was introduced. The cluster's format
 * version never decreases, and only the leader upgrades it (manager/leader/upgrade.h). This module
 * does no I/O.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

#define FORMAT_VERSION(major, minor) ((uint32_t)(major) << 16 | (uint32_t)(minor))

/** The format version to assume when a message does not specify one. */
enum { FORMAT_VERSION_FIRST = FORMAT_VERSION(0, 1) };

/** This program's release number, and the range of format versions that it supports. */
extern const char program_version[];
extern const uint32_t newest_supported_format, oldest_supported_format;

/** A field or message that may only be stored in format version `min_version` or later. */
struct format_requirement {
	uint32_t min_version;
	const ProtobufCMessageDescriptor *message;
	const char *field; /* NULL for the whole message */
};
/** Has one row for each incompatible change, and ends with a zeroed row. */
extern const struct format_requirement format_requirements[];

/** A format version as text, such as "0.2". */
struct format_version_text {
	char text[12];
};
struct format_version_text format_version_text(uint32_t version);

/**
 * Returns the cluster's format version, or newest_supported_format if `cluster` is NULL, because a
 * new cluster starts with the newest format.
 */
uint32_t format_version_of_cluster(const Pb__Cluster *cluster);
/** Whether the cluster's format is older than any that this release works in. `cluster` may be NULL. */
bool format_is_below_floor(const Pb__Cluster *cluster);
/**
 * Returns the newest format version that the node supports. If the node runs both an agent and a
 * manager, the result is the older of their two format versions. Returns 0 for a worker that has
 * not sent its description yet.
 */
uint32_t format_version_of_node(const Pb__Node *n);

/**
 * Searches `m` and its nested messages for a field or message that needs a format version newer
 * than `version`. Returns the row of `table` for the first one found, or NULL if there is none.
 */
const struct format_requirement *format_find_unsupported(const struct format_requirement *table,
							 uint32_t version,
							 const ProtobufCMessage *m);
/** Returns SW_EPRECOND, and names the field, if `m` has one that format_requirements denies to `version`. */
int format_check_message(uint32_t version, const ProtobufCMessage *m,
			 struct sw_error *err) SW_MUST_CHECK;
/** Returns SW_EPRECOND if a cluster of this format version is too old for this swarmctl. */
int format_check_for_client(uint32_t version, struct sw_error *err) SW_MUST_CHECK;
/**
 * Returns SW_EPRECOND if a program is too old for the cluster. `newest_supported` is the newest
 * format version that the program supports.
 */
int format_check_program_not_too_old(uint32_t newest_supported, const Pb__Cluster *cluster,
				     struct sw_error *err) SW_MUST_CHECK;
