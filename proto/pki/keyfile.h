/**
 * Reads and writes files that hold private keys, with or without encryption
 * (docs/formats/key-file.md).
 *
 * A node that uses autolock encrypts its private keys on disk. The secret that encrypts them is
 * called the *disk key*, and is stored in a file on tmpfs. While that file exists, these functions
 * encrypt every file that they write. All the functions block, and any thread may call them.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <sys/types.h>

/** Sets the path of the disk key's file. Call this before the first thread starts. */
void keyfile_init(const char *disk_key_path);

/**
 * Returns the file's decrypted contents, NUL-terminated; the caller wipes and frees them.
 * `ret_len` may be NULL.
 */
int keyfile_read(const char *path, char **ret, size_t *ret_len, struct sw_error *err) SW_MUST_CHECK;
/** Replaces the file atomically. */
int keyfile_write(const char *path, const void *data, size_t len, mode_t mode,
		  struct sw_error *err) SW_MUST_CHECK;
/**
 * Encrypts a file that was written before there was a disk key. Does nothing if there is still no
 * disk key.
 */
int keyfile_encrypt(const char *path, mode_t mode, struct sw_error *err) SW_MUST_CHECK;
/**
 * Rewrites the file unencrypted, and removes the disk key. Call this only when no other file needs
 * that key.
 */
int keyfile_disable_encryption(const char *path, mode_t mode, struct sw_error *err) SW_MUST_CHECK;

/* ---- functions that take an explicit secret (NULL = no encryption) ---- */

/**
 * Returns a new secret in the same format as Docker's unlock keys: SWMKEY-1-<256 bits in base64>.
 * Free it with pki_free_secret.
 */
char *keyfile_new_secret(void);
/** Like keyfile_read. Returns SW_EAUTH if `secret` does not decrypt the file. */
int keyfile_read_with_secret(const char *secret, const char *path, char **ret, size_t *ret_len,
			     struct sw_error *err) SW_MUST_CHECK;
/**
 * Like keyfile_write. If `secret` is not NULL, the old file's contents are also wiped from the
 * disk.
 */
int keyfile_write_with_secret(const char *secret, const char *path, const void *data, size_t len,
			      mode_t mode, struct sw_error *err) SW_MUST_CHECK;
/** Like keyfile_read_with_secret, for file contents that are already in memory. Does no I/O. */
int keyfile_decode(const char *secret, const void *data, size_t len, char **ret, size_t *ret_len,
		   struct sw_error *err) SW_MUST_CHECK;
