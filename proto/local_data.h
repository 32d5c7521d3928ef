/**
 * Finds a task's ties: the things in its spec that exist on one node only. docs/operate/data.md
 * gives the rules.
 *
 * A spec can't tell whether a host directory is on a file server, or whether an image has a VOLUME.
 * The node reports that (TaskData), and the managers then record where each tie is (VolumeCopy).
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

enum tie_kind {
	TIE_VOLUME,        /* a named local volume */
	TIE_DIRECTORY,     /* a host path that is created if it is missing */
	TIE_EXISTING_PATH, /* a host path or a disk that must already exist */
	TIE_ANONYMOUS, /* an anonymous volume; without a target, any that the service may have */
	/* The remaining kinds hold no data. Only the scheduler adds them. */
	TIE_BRIDGE, /* a bridge network */
	TIE_MEMORY, /* a tmpfs volume, or a host directory in memory, that the task writes to */
	TIE_MEMORY_READ,  /* the same, mounted read-only */
	TIE_HOST_NETWORK, /* `network_mode: host` */
	TIE_HOST_GATEWAY, /* a name for `host-gateway`, which leads to the host's network */
};

/** How firmly a tie holds a task to the node that has it, weakest first. */
enum hold {
	HOLD_NONE, /* the task keeps no data there */
	HOLD_SOFT, /* the task stays if the node can take it */
	HOLD_HARD, /* the task waits for the node */
};

struct tie {
	char *name; /* VolumeCopy.name: a volume's name, a clean path, or anon-SERVICE_ID */
	enum tie_kind kind;
	enum hold hold;
	size_t mount_index; /* SIZE_MAX if the tie is not a mount */
	const char
		*target; /* where the container has it, or NULL; points into the service or spec */
};

struct ties {
	struct tie *items; /* in the order in which they were added */
	size_t n, cap;
	size_t *by_name; /* the positions of the items, sorted, since a spec may have thousands */
	size_t by_name_cap;
};

/**
 * Returns the ties of a task of the service, with placeholders expanded. Only the task's slot and
 * ID are read. A global service has no ties, because its tasks never move.
 */
struct ties ties_of_task(const Pb__Service *service, const Pb__TaskSpec *spec,
			 const Pb__Task *task);
/** Returns the ties that a new task in the slot would have. */
struct ties ties_of_slot(const Pb__Service *service, uint32_t slot);
/**
 * Returns all data that a new task in the slot would mount, whether or not that holds the task. So
 * unlike ties_of_slot, it also answers for global services and plain containers.
 */
struct ties ties_mounted_by(const Pb__Service *service, uint32_t slot);
/** Likewise, for one of its mounts. The list has one tie, or none. */
struct ties ties_of_mount(const Pb__Service *service, uint32_t slot, size_t mount_index);
/**
 * Returns the name of the tmpfs volume, or the clean path of the host's directory in memory, through
 * which the mount may reach other containers; or NULL. The caller frees it.
 */
char *mount_shared_memory_name(const Pb__Mount *m);
/** Takes ownership of the tie's name. Of two ties with one name, the firmer is kept. */
void ties_add(struct ties *ties, struct tie tie);
const struct tie *ties_find(const struct ties *ties, const char *name);
void ties_fini(struct ties *ties);

/** How firmly the tie `name` holds the slot. `service` is NULL if it no longer exists. */
enum hold tie_hold_on_slot(const Pb__Service *service, uint32_t slot, const char *name);
/**
 * Like tie_hold_on_slot, for warning that a node is going away. A named volume that the slot has
 * used counts even if the spec no longer mounts it, because a rollback would need it.
 */
enum hold tie_hold_at_risk(const Pb__Service *service, uint32_t slot, const char *name);
/** Raises a tie's `hold` for one node's copy: a host path that a task has written to holds it firmly. */
enum hold tie_hold_of_copy(const Pb__VolumeCopy *copy, enum hold hold);
/** Returns the name of the tie for a service's anonymous volumes. The caller frees it. */
char *tie_name_for_anonymous_volumes(uint64_t service_id);
/** Whether `name` is such a name, which is not that of any one volume. */
bool tie_is_unnamed(const char *name);
/** Whether the service's tasks are known to keep an anonymous volume. */
bool service_keeps_anonymous_volume(const Pb__Service *service);
/** Whether the name is that of a path which Swarm did not create, and so never deletes. */
bool tie_is_host_path(const char *name);
/** Returns "volume", "anonymous volume" or "directory", for messages. */
const char *tie_noun(const char *name);
/** Returns the name as commands take it, quoted for a shell. The caller frees it. */
char *tie_quote(const char *name);
/** Returns "swarmctl volume SUBCOMMAND NAME", quoted for a shell. The caller frees it. */
char *tie_command(const char *subcommand, const char *name);
