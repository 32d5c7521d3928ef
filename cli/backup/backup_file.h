/**
 * The file that `cluster backup` writes: the cluster's state, encrypted with a passphrase. See
 * docs/formats/backup.md.
 */
#pragma once

#include "base/buf.h"
#include "proto/local.pb-c.h"
#include "proto/store.pb-c.h"

/**
 * A decrypted backup. Its ManagerBootstrap message holds what a manager needs in order to restore
 * the cluster, such as the cluster's ID and the CA's key.
 */
struct backup {
	Pb__BackupHeader *header;      /* authenticated, but not encrypted */
	ProtobufCBinaryData bootstrap; /* a packed ManagerBootstrap message */
	ProtobufCBinaryData state;     /* the cluster's state: a snapshot of its database */
	char *content;                 /* `bootstrap` and `state` point into this buffer */
	size_t content_size;           /* the size of `content` */
};

/**
 * Encrypts `content` and writes the file atomically. `content` begins with a packed
 * ManagerBootstrap message (added with backup_append_length_prefixed), followed by the state.
 */
int backup_write(const char *path, const char *passphrase, const Pb__BackupHeader *header,
		 const struct sw_buf *content, struct sw_error *err) SW_MUST_CHECK;
/**
 * Reads and decrypts a backup. Returns SW_EAUTH for a wrong passphrase. Free *ret with backup_fini.
 */
int backup_read(const char *path, const char *passphrase, struct backup *ret,
		struct sw_error *err) SW_MUST_CHECK;
/**
 * Parses a state that a backup target has kept, and takes the buffer's content. `where` names the
 * target in messages. Free *ret with backup_fini.
 */
int backup_parse_kept(struct sw_buf *content, const char *where, struct backup *ret,
		      struct sw_error *err) SW_MUST_CHECK;
void backup_fini(struct backup *b);
/** Appends the length `n` to `content`, followed by the `n` bytes at `p`. */
void backup_append_length_prefixed(struct sw_buf *content, const void *p, size_t n);
/**
 * Returns a summary for the user: the cluster's ID, and the backup's age and contents. The caller
 * frees the summary.
 */
char *backup_describe(const struct backup *b);
