/**
 * The tags by which a snapshot describes itself (docs/protocols/project-backups.md). Whoever has a
 * repository's password can write any tag, so what is read here is not trusted.
 */
#pragma once

#include "proto/volume.pb-c.h"

/** Returns the tags as a string vector. They have no commas, which restic would split them at. */
char **backup_tags_write(const Pb__BackupSnapshot *s, int64_t rank);
/** Adds what one tag says to the snapshot, or to *rank. A tag that is not understood is ignored. */
void backup_tags_read(const char *tag, Pb__BackupSnapshot *s, int64_t *rank);

enum { MIGRATION_KEYS_MAX = 64 }; /* they are all in one tag */

/** Drops the oldest key if the list is full. */
void migration_list_add(Pb__MigrationList *list, uint64_t key);
