/**
 * When a layer's tar archive is unpacked, the headers, the padding and the order of the entries
 * would normally be lost. A "split file" preserves this information, so that the archive can be
 * rebuilt byte for byte from the split file and the unpacked files. A layer is thus stored only
 * once, yet can still be sent as an archive.
 *
 * A split file is one zstd stream of records. Each record has a type letter, a varint `size` and a
 * payload:
 *	R  `size` raw bytes of the archive
 *	F  a path (varint length, then bytes); that file holds the archive's next `size` bytes
 *	X  no payload; marks an archive that can't be rebuilt (duplicate names, odd headers)
 */
#pragma once

#include "base/error.h"
#include "runtime/image/inflate.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct img_split;

/** Starts writing a split file at `path`, which must not exist. */
int img_split_new(const char *path, struct img_split **ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Consumes the bytes of the (decompressed) archive as they arrive. Write errors are reported later,
 * by img_split_end.
 */
void img_split_add(struct img_split *s, const void *p, size_t n);
/** Finishes the split file and frees `s`. On failure, the file is removed. */
int img_split_end(struct img_split *s, struct sw_error *err) SW_MUST_CHECK;
/** Frees `s` (may be NULL) and removes the file. */
void img_split_abort(struct img_split *s);

/**
 * Rebuilds the archive from the split file at `path` and the files under `dir`, and streams it to
 * `sink`. Returns SW_EUNSUPP if the archive can't be rebuilt. The caller checks the digest.
 */
int img_split_rebuild(const char *path, const char *dir, img_sink sink, void *ctx,
		      struct sw_error *err) SW_MUST_CHECK;

struct img_split_piece { /* the next bytes of an archive; at most 128 KiB */
	const void *data;
	size_t len;
	const char *path; /* the file that they were read from; NULL for headers and padding */
	uint64_t offset;  /* in that file */
};
typedef int (*img_split_piece_fn)(void *ctx, const struct img_split_piece *piece,
				  struct sw_error *err);

/** Like img_split_rebuild, but also tells where the bytes come from. */
int img_split_walk(const char *path, const char *dir, img_split_piece_fn on_piece, void *ctx,
		   struct sw_error *err) SW_MUST_CHECK;
/** Like img_split_walk, but begins `offset` bytes into the archive, and opens no file before that. */
int img_split_walk_from(const char *path, const char *dir, uint64_t offset,
			img_split_piece_fn on_piece, void *ctx, struct sw_error *err) SW_MUST_CHECK;

struct img_split_entry {
	const char *path; /* relative, and not through a link that the archive has made */
	unsigned type;    /* S_IFREG, S_IFDIR or S_IFLNK; 0 for a hard link */
	uint64_t size;
	bool is_executable;
};
typedef void (*img_split_entry_fn)(void *ctx, const struct img_split_entry *entry);

/**
 * Lists what unpacking has created, except whiteouts, devices and sparse files. Returns SW_EUNSUPP if
 * the headers don't tell, as when one entry replaces another. The entries so far then prove nothing.
 */
int img_split_list(const char *path, img_split_entry_fn on_entry, void *ctx,
		   struct sw_error *err) SW_MUST_CHECK;
