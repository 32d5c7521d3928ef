/** Names the data that a group's tasks write, and that its backups and standby do not hold. */
#pragma once

#include "base/buf.h"
#include "manager/volumes/members.h"
#include "proto/local_data.h"

/** What to do about it; a sentence without its capital and period. */
#define LEFT_OUT_ADVICE                                                                           \
	"\"swarmctl volume take-over\" adds a host's directory; keep other data in a named "      \
	"volume, "                                                                                \
	"or mount it read-only; \"x-swarm-data: disposable\" on its mount says that it needs no " \
	"copy"

enum { LEFT_OUT_MAX_BYTES = 600 };

/** Whether the file says that nobody misses the data, so that no copy lacks it. */
bool left_out_is_disposable(const Pb__Service *s, const struct tie *tie);
/**
 * Appends what the service leaves out to a list with commas, such as "/srv/db of shop_db". Only a node
 * can tell what is really written to. With `is_forecast`, data that no task has used yet counts too.
 */
void left_out_add_service(const struct store_tx *tx, const Pb__Service *s, bool is_forecast,
			  struct sw_buf *list);
/** Returns that list for all of a group's services, or NULL if it is empty. The caller frees it. */
char *left_out_of_group(const struct store_tx *tx, const Pb__VolumeGroup *g);
