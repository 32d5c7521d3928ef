/** Lists of the files, directories and links in a tree. Does no I/O. */
#pragma once

#include "proto/project.pb-c.h"

#include <stdbool.h>

/* The limits for all that one stack sends. An index of this size still fits in one message. */
enum { PROJECT_ENTRIES_MAX = 100000, PROJECT_BYTES_MAX = 1 << 30 };
enum { LISTING_BYTES_MAX = 64 << 20, ENTRY_PATH_HASH_SIZE = 8 };

Pb__ProjectListing *listing_new(void);
/** Appends a copy of the entry, with another path. */
void listing_add(Pb__ProjectListing *l, const Pb__ProjectEntry *e, const char *path);
void listing_sort(Pb__ProjectListing *l);
/** The listing must be sorted. */
Pb__ProjectEntry *listing_find(const Pb__ProjectListing *l, const char *path);
/**
 * Whether the listing is within the limits and can be unpacked safely: it is sorted, and each entry
 * but the root is in a directory that it lists.
 */
bool listing_is_valid(const Pb__ProjectListing *l);
/** Returns the entry_path_hash of each entry, one after another. The caller frees the data. */
ProtobufCBinaryData listing_hash_paths(const Pb__ProjectListing *l);
/** Compares type, content and link target, but not permissions or owners. NULL equals NULL. */
bool entry_same_content(const Pb__ProjectEntry *a, const Pb__ProjectEntry *b);

/** Either part may be "". The caller frees the result. */
char *entry_path_join(const char *dir, const char *path);
/** The caller frees the result. */
char *entry_path_parent(const char *path);
/** Returns the part of `path` below `dir`, or NULL if it is outside. */
const char *entry_path_below(const char *path, const char *dir);
void entry_path_hash(const char *path, uint8_t ret[ENTRY_PATH_HASH_SIZE]);
