/**
 * Unpacks untrusted layers and archives with swarm-tar (runtime/tar). That program is confined to
 * the target directory by chroot, so no path in the archive can lead outside that directory.
 *
 * The caller passes in compressed bytes as they arrive. They are hashed and decompressed on the
 * caller's thread, and then sent through a socket to swarm-tar, which runs as a child process and
 * writes the files.
 *
 * The functions below all block, so call them on a worker thread.
 */
#pragma once

#include "base/digest.h"
#include "base/error.h"
#include "runtime/tar/tar.h"

#include <stddef.h>
#include <stdint.h>

struct img_unpack_result {
	char digest[72];          /* digest of the compressed bytes: "sha256:…" */
	char diff_id[72];         /* digest of the same bytes, decompressed */
	uint64_t compressed_size; /* in bytes */
	uint64_t size;            /* in bytes, after decompression */
};

struct img_unpack;

/**
 * Starts unpacking into `dir`, which must exist and be empty. `limits` may be NULL. If `mode` is
 * TAR_MODE_LAYER, the information needed to rebuild the archive is saved in the file "<dir>.split"
 * (see runtime/image/split.h).
 */
int img_unpack_start(const char *dir, enum tar_mode mode, const struct tar_limits *limits,
		     struct img_unpack **ret, struct sw_error *err) SW_MUST_CHECK;
/** Makes the unpacker reject a compressed archive. Call this before img_unpack_feed. */
void img_unpack_require_uncompressed(struct img_unpack *u);
/** Feeds the next bytes of the archive, which may be compressed, to the unpacker. */
int img_unpack_feed(struct img_unpack *u, const void *p, size_t n,
		    struct sw_error *err) SW_MUST_CHECK;
/** Ends the input and waits for the child to finish. Always frees `u`. */
int img_unpack_end(struct img_unpack *u, struct img_unpack_result *ret,
		   struct sw_error *err) SW_MUST_CHECK;
/** Kills the child and frees `u` (may be NULL). The caller removes the directory. */
void img_unpack_abort(struct img_unpack *u);

/** Unpacks everything that can be read from `fd`. */
int img_unpack_fd(int fd, const char *dir, enum tar_mode mode, const struct tar_limits *limits,
		  struct img_unpack_result *ret, struct sw_error *err) SW_MUST_CHECK;
