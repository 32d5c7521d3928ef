/**
 * Reads and writes snapshot files. They live in a Raft member's directory, and consist of encrypted
 * chunks of 1 MiB (docs/formats/raft-log.md). Each file is named snap-INDEX, after the index of the
 * last log entry that it covers.
 *
 * A `struct seal` holds the key that encrypts the chunks. Each thread needs its own seal.
 */
#pragma once

#include "base/error.h"
#include "manager/consensus/seal.h"

#include <stddef.h>
#include <stdint.h>

/**
 * Writes a snapshot. `read_data` supplies the data, and returns 0 when there is no more. The file
 * is created atomically and durably.
 */
int snapshot_write(const char *dir, struct seal *seal, uint64_t index,
		   size_t (*read_data)(void *arg, uint8_t *buf, size_t cap), void *arg,
		   struct sw_error *err) SW_MUST_CHECK;

struct snapshot_file;
int snapshot_open(const char *dir, struct seal *seal, uint64_t index, struct snapshot_file **ret,
		  struct sw_error *err) SW_MUST_CHECK;
/** Returns the size of the decrypted data, in bytes. */
uint64_t snapshot_size(const struct snapshot_file *f);
/**
 * Reads up to `cap` bytes at `offset`. Returns the number of bytes read, or 0 with `err` set if the
 * file is damaged.
 */
size_t snapshot_read(struct snapshot_file *f, uint64_t offset, uint8_t *buf, size_t cap,
		     struct sw_error *err);
void snapshot_close(struct snapshot_file *f);
/** Reads the whole snapshot. Fails if it is larger than `max_bytes`. The caller frees *ret. */
int snapshot_load(const char *dir, struct seal *seal, uint64_t index, uint64_t max_bytes,
		  uint8_t **ret, size_t *ret_n, struct sw_error *err) SW_MUST_CHECK;
/** Removes every snapshot file with an index below `index`, including unfinished ones. */
void snapshot_remove_older_than(const char *dir, uint64_t index);
