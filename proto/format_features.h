/**
 * Names what each format version (format_version.h) has made possible. Code asks for the feature that
 * it needs, and not for a number, so that a reader sees why it asks.
 */
#pragma once

#include "proto/format_version.h"

#include <stdbool.h>

/** Each value is the first format version that has the feature. */
enum format_feature {
	FEATURE_ANCHORS = FORMAT_VERSION(0, 2), /* sharing another service's network or volumes */
	FEATURE_COMPOSE_DEFAULT_ROUTE = FORMAT_VERSION(0, 2),
	FEATURE_CONTAINER_CHANGES = FORMAT_VERSION(0, 2), /* such as `docker rename` */
	FEATURE_CONTAINER_DETAILS = FORMAT_VERSION(0, 2), /* `written` and `bridge` */
	FEATURE_OPTIONAL_SETTINGS = FORMAT_VERSION(0, 2), /* deploy/optional_settings.h */
	FEATURE_PORT_RANGES = FORMAT_VERSION(0, 2),
	FEATURE_PROJECT_FILES = FORMAT_VERSION(0, 2),
	FEATURE_ROUTES = FORMAT_VERSION(0, 2),

	FEATURE_COMMITS = FORMAT_VERSION(0, 3), /* a generation names its git commit */
	FEATURE_COMPOSE_RUN = FORMAT_VERSION(0, 3),
	FEATURE_PROJECT_IDENTITIES = FORMAT_VERSION(0, 3),
	FEATURE_RESETS = FORMAT_VERSION(0, 3), /* of a project's files on the nodes */
	FEATURE_SYNC_STANDBYS = FORMAT_VERSION(0, 3),
	FEATURE_WRITTEN_VALUES = FORMAT_VERSION(0, 3), /* `written`, of services and the cluster */

	FEATURE_AWAITED_JOBS = FORMAT_VERSION(0, 4), /* a migration becomes a job by itself */
	FEATURE_BUILD_SSH = FORMAT_VERSION(0, 4),
	FEATURE_CARRY_DATA = FORMAT_VERSION(0, 4),
	FEATURE_CHECKOUT_FILES = FORMAT_VERSION(0, 4), /* a project's record names its files */
	FEATURE_COMPOSE_LABELS = FORMAT_VERSION(0, 4), /* on networks and volumes */
	FEATURE_CONSOLE_SIZE = FORMAT_VERSION(0, 4),
	FEATURE_CREATE_WITHOUT_START = FORMAT_VERSION(0, 4),
	FEATURE_DEFAULT_BACKUPS = FORMAT_VERSION(0, 4),
	FEATURE_IMAGE_OWNERS = FORMAT_VERSION(0, 4),
	FEATURE_JOB_SIGNALS = FORMAT_VERSION(0, 4), /* a one-off task can be killed */
	FEATURE_PAUSING = FORMAT_VERSION(0, 4),
	FEATURE_PROJECT_REMARKS = FORMAT_VERSION(0, 4),
	FEATURE_RERUNS = FORMAT_VERSION(0, 4),  /* of finished services, without a new spec */
	FEATURE_RETRIES = FORMAT_VERSION(0, 4), /* a deploy cuts short the delay of a restart */
	FEATURE_STACK_UPDATES = FORMAT_VERSION(0, 4), /* an update says that a deploy began it */
	FEATURE_STICKY_ROUTES = FORMAT_VERSION(0, 4),

	FEATURE_BUILD_CHECKS = FORMAT_VERSION(0, 5),   /* builders answer a BuildCheck */
	FEATURE_DEPLOY_INTENTS = FORMAT_VERSION(0, 5), /* any leader runs deploy/merge.h */
	FEATURE_INHERITED_MOUNTS = FORMAT_VERSION(0, 5),
	FEATURE_IMAGE_TAGS = FORMAT_VERSION(0, 5), /* the cluster records what a tag means */
	FEATURE_INHERITED_HOSTNAMES = FORMAT_VERSION(0, 5), /* peers can resolve such a name */
	FEATURE_LINEAGES = FORMAT_VERSION(0, 5),        /* a deploy can restart, and keep files */
	FEATURE_PROBLEM_CODES = FORMAT_VERSION(0, 5),   /* and what only the newer rows record */
	FEATURE_PROJECT_BACKUPS = FORMAT_VERSION(0, 5), /* and targets that keep the cluster */
	FEATURE_SECRET_ENV = FORMAT_VERSION(0, 5),
	FEATURE_WRITABLE_SUBMOUNTS = FORMAT_VERSION(0, 5),

	FEATURE_DATA_HISTORY = FORMAT_VERSION(0, 6),  /* DataChange; offers are in `hidden_from` */
	FEATURE_GRACE_KILLS = FORMAT_VERSION(0, 6),   /* a stop that ended in a kill is recorded */
	FEATURE_MOUNT_RECORDS = FORMAT_VERSION(0, 6), /* a backup lists what it does not hold */
	FEATURE_OBSERVED_BACKUPS = FORMAT_VERSION(0, 6), /* runs' results; refusals to delete */
	FEATURE_OWN_RETENTION = FORMAT_VERSION(0, 6),    /* each volume's policy; extra backups */
	FEATURE_PLACE_USERS = FORMAT_VERSION(0, 6),   /* a former place names its service's user */
	FEATURE_STORED_GUARDS = FORMAT_VERSION(0, 6), /* a generation has its files and refusal */
	FEATURE_START_CHECKS = FORMAT_VERSION(0, 6),  /* a deploy's obstacles; Task.lacked_place */
	FEATURE_PAUSE_FORECASTS = FORMAT_VERSION(0, 6),
	FEATURE_BACKUP_COMMANDS = FORMAT_VERSION(0, 6),  /* x-swarm-before-backup */
	FEATURE_PROJECT_STANDBYS = FORMAT_VERSION(0, 6), /* and a project's max_pause */
	FEATURE_UNDO = FORMAT_VERSION(0, 6),             /* and the backup before a deploy */
	FEATURE_IMAGE_CHECKS = FORMAT_VERSION(0, 6),
	FEATURE_LASTING_GUARDS = FORMAT_VERSION(0, 6), /* outlast `run` and partial deploys */
	FEATURE_LASTING_IDS = FORMAT_VERSION(0, 6),    /* Task.first_task_id */
	FEATURE_NETWORK_OWNERS = FORMAT_VERSION(0, 6), /* they are looked up at the start */
	FEATURE_REPLACED_PORTS = FORMAT_VERSION(0, 6), /* a node may change Task.host_ports */
	FEATURE_WRITTEN_IMAGE_LINES = FORMAT_VERSION(0, 6),
	FEATURE_ROUTE_LOGINS = FORMAT_VERSION(0, 6),
	FEATURE_COMPRESSION = FORMAT_VERSION(0, 6),
	FEATURE_PLAIN_TWINS = FORMAT_VERSION(0, 6), /* HttpRoute.plain */
	FEATURE_ROLLED_BACK_SPECS = FORMAT_VERSION(0, 6),
	FEATURE_MAINTENANCE = FORMAT_VERSION(0, 6),
	FEATURE_OMITTED_UPDATE_KEYS = FORMAT_VERSION(0, 7), /* UpdateConfig.omits_order */
};

static inline bool format_has(uint32_t format, enum format_feature feature)
{
	return format >= (uint32_t)feature;
}

/** Fails with SW_EPRECOND unless `format` has the feature. `what` names it for the user. */
int format_require(uint32_t format, enum format_feature feature, const char *what,
		   struct sw_error *err) SW_MUST_CHECK;
