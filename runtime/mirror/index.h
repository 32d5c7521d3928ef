/**
 * An index lists a tree depth first, with each directory sorted by name, so that a scan can read the
 * old index and write the new one as it walks, in constant memory. The root's name is empty. A
 * directory's entries end with INDEX_END, and a file is followed by the fingerprints of its blocks,
 * except those that hold only zeros. An index that stays on its node also has their quick prints.
 */
#pragma once

#include "runtime/mirror/frames.h"
#include "runtime/mirror/mirror.h"
#include "runtime/mirror/quick_print.h"

#include <openssl/types.h>

enum index_type { INDEX_END, INDEX_DIRECTORY, INDEX_FILE, INDEX_HARD_LINK, INDEX_OTHER };

struct fingerprint {
	uint8_t bytes[16];
};

struct index_entry {
	uint8_t type;
	/* Any later change of the file will show in `ctime_ns`. */
	uint8_t is_settled;
	/* A clone's offset and attributes come next. The fingerprints after them are outdated. */
	uint8_t is_cloned;
	uint8_t unused[5];
	uint64_t inode, size;
	int64_t ctime_ns;
	struct fingerprint attrs; /* for a hard link, of the first name's path */
	char name[256];
};

#define INDEX_NO_BLOCK UINT64_MAX

struct index_block {
	uint64_t number; /* INDEX_NO_BLOCK ends a file's list */
	struct fingerprint print;
	struct quick_print quick; /* all zeros if it is not known */
};

/** An old index that is being read, and the new one that is being written. */
struct indexes {
	struct frames old, new;
	EVP_MAC_CTX *mac;
	uint8_t key[MIRROR_KEY_BYTES];
	uint64_t digest; /* see mirror_summary */
	bool old_has_quick_prints, new_has_quick_prints;
	bool trusts_quick_prints; /* a block with the same one is not fingerprinted again */
	struct quick_key quick_key;
};

void indexes_open(struct indexes *x, const struct mirror_scan *scan, struct sw_error *err);
/** Checks that the old index has ended, and flushes the new one. */
void indexes_close(struct indexes *x);

/** After an error, these yield INDEX_END and INDEX_NO_BLOCK. */
void index_get_root(struct indexes *x, struct index_entry *ret);
void index_get_entry(struct indexes *x, struct index_entry *ret);
struct index_block index_get_block(struct indexes *x);
/** Skips the entries or blocks that follow `e`. */
void index_skip_content(struct indexes *x, const struct index_entry *e);

void index_put_entry(struct indexes *x, const struct index_entry *e);
void index_put_block(struct indexes *x, const struct index_block *b);
/** Copies a file's fingerprints from the old index to the new. */
void index_copy_blocks(struct indexes *x);

struct fingerprint index_fingerprint(struct indexes *x, const void *p, size_t n);
bool fingerprint_equal(const struct fingerprint *a, const struct fingerprint *b);
