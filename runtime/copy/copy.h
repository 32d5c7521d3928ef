/**
 * Turns a file or directory into a tar stream, and a tar stream into files. The `cp` command uses
 * this module to copy files between a container and the user's machine.
 *
 * These functions block and may change the process's working directory. On a node, the helper
 * program swarm-tar runs them after a chroot into the container, so that no path or symbolic link
 * can escape from the container. The command-line client has no chroot; it is protected because
 * copy_from_tar does not follow symbolic links inside the destination.
 */
#pragma once

#include "base/error.h"

#include <stdint.h>

/**
 * Writes the file or directory at `path` to `fd` as a tar stream. All names in the stream begin
 * with the last component of the path. A path that ends in "/." selects only the directory's
 * contents, and the names then begin with ".". A symbolic link at the end of the path is followed
 * if `follow_link` is set, or if "/" or "/." comes after it.
 * If `path` is NULL, the stream holds the root's contents, without a prefix.
 */
int copy_to_tar(const char *path, bool follow_link, int fd, struct sw_error *err) SW_MUST_CHECK;

/**
 * Returns the top-level name that copy_to_tar uses for `path`. Every name in the stream begins with
 * this component. The caller frees the result.
 */
char *copy_get_top_level_name(const char *path);

/**
 * Reads a tar stream from `fd`, in the format that copy_to_tar writes. As with cp, the copy goes
 * inside `dest` if that is a directory; otherwise the copy itself is named `dest`. If the stream
 * holds only a directory's contents, they go into `dest`, which is created if necessary. If
 * `keep_owners` is set, the owners recorded in the stream are kept; otherwise files belong to the
 * caller.
 *
 * `source` is the path that the sender of the stream passed to copy_to_tar. It determines the name
 * of the copy inside `dest`, and whether a whole directory or only its contents are copied. If
 * `source` is NULL, the first name in the stream is used instead. Pass NULL only if the sender is
 * trusted.
 */
int copy_from_tar(int fd, const char *source, const char *dest, bool keep_owners,
		  struct sw_error *err) SW_MUST_CHECK;

/**
 * Unpacks an arbitrary tar archive, plain or gzipped, into the directory `dest`, preserving
 * ownership. This function follows symbolic links, so it is safe only inside swarm-tar's chroot.
 */
int copy_from_arbitrary_archive(int fd, const char *dest, struct sw_error *err) SW_MUST_CHECK;

/**
 * Describes `path` by writing "MODE SIZE MTIME TARGET" to `fd`; writes nothing if there is no such
 * file. The numbers are decimal; TARGET is the resolved path of a symbolic link, and empty for
 * other files.
 */
int copy_describe_path(const char *path, int fd, struct sw_error *err) SW_MUST_CHECK;
