/**
 * A libcurl client for Distribution v2 and OCI registries. All calls are blocking. Each client
 * accesses one repository, and is used by one thread.
 */
#pragma once

#include "base/error.h"
#include "runtime/image/inflate.h"
#include "runtime/image/reference.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct img_registry_host { /* how to reach one registry */
	const char *host;  /* as written in image names: "docker.io", "reg:5000" */
	/* base URLs to try first, such as "http://10.0.0.1:5000"; NULL-terminated, or NULL */
	char *const *mirrors;
	bool insecure; /* skip TLS verification, and fall back to HTTP */
	/* "user:password" encoded in base64, as in ~/.docker/config.json; may be NULL */
	const char *auth;
};

struct img_registry_config { /* all configured registries */
	const struct img_registry_host *hosts;
	size_t n_hosts;
	char *const *cert_dirs;          /* directories with TLS certificates (certs.h), or NULL */
	char *const *credential_helpers; /* "REGISTRY=PROGRAM" (registry_helper.h), or NULL */
	uint64_t patience_ms; /* how long a registry that is away is tried again (base/outside.h) */
};

struct img_registry;

/**
 * Creates a client for the repository in `ref`. Both `registries` and the optional `cancel` flag
 * must outlive the client. If `auth` is not NULL, it overrides the credentials in `registries`.
 * It may hold several logins (proto/image/registry_login.h).
 */
struct img_registry *img_registry_new(const struct img_ref *ref,
				      const struct img_registry_config *registries,
				      const char *auth, const atomic_bool *cancel);
void img_registry_free(struct img_registry *r);

/**
 * Checks the credentials, and returns SW_EAUTH if the registry rejects them. `r` must have been
 * created from a reference that names only a registry (its `path` is empty).
 */
int img_registry_login(struct img_registry *r, struct sw_error *err) SW_MUST_CHECK;

/**
 * Gets a manifest or index by tag or digest. A document requested by digest is verified against
 * that digest. The caller frees *ret and *ret_media_type.
 */
int img_registry_get_manifest(struct img_registry *r, const char *tag_or_digest, char **ret,
			      size_t *ret_len, char **ret_media_type,
			      struct sw_error *err) SW_MUST_CHECK;
/**
 * Sets *ret to the digest that the tag currently points to. For a multi-platform image, this is the
 * digest of the index. The caller frees *ret.
 */
int img_registry_resolve_tag(struct img_registry *r, const char *tag, char **ret,
			     struct sw_error *err) SW_MUST_CHECK;
/**
 * Streams a blob to `sink`, starting at `offset`. An interrupted download is resumed. The caller
 * checks the digest. Returns SW_ECORRUPT if the blob is not `size` bytes long (pass -1 if the size
 * is unknown).
 */
int img_registry_get_blob(struct img_registry *r, const char *digest, int64_t offset, int64_t size,
			  img_sink sink, void *ctx, struct sw_error *err) SW_MUST_CHECK;

/* ---- outages ---- */

enum {
	IMG_LOOKUP_PATIENCE_MS = 12000,       /* for a question that a deploy can do without */
	IMG_TASK_PATIENCE_MS = 2 * 60 * 1000, /* then the task gives way to a successor */
};

/**
 * Shortens the patience to IMG_LOOKUP_PATIENCE_MS, and makes later calls fail at once if no server
 * responds. Use this when the answer is also available from another source.
 */
void img_registry_refuse_long_waits(struct img_registry *r);
/**
 * Makes an exception to that for a server that refuses or drops connections, as one does while it
 * restarts. A host to which there is no route still fails at once.
 */
void img_registry_await_restart(struct img_registry *r);
/** Whether the last request has failed because there is no route to the host, as in an air gap. */
bool img_registry_has_no_route(const struct img_registry *r);

struct img_outage {
	struct sw_error why;
	long status;            /* of the registry's answer, or 0 if there was none */
	uint64_t age_ms;        /* since the first failure */
	uint64_t pause_left_ms; /* until the next attempt */
};

struct img_outage_watcher {
	/**
	 * Called before each pause, and every few seconds of a long one. If it returns false, the
	 * call fails, and the client's next download begins with the rest of the pause.
	 */
	bool (*on_away)(void *ctx, const struct img_outage *outage);
	void (*on_back)(void *ctx); /* may be NULL */
	void *ctx;
	const atomic_bool *is_patient; /* may be NULL; asks for IMG_TASK_PATIENCE_MS */
};

/** `watcher` must stay valid until it is replaced, which NULL does too. */
void img_registry_watch(struct img_registry *r, const struct img_outage_watcher *watcher);

/* ---- pushing ---- */

/**
 * Prepares the client for pushing. `blob_source_repo` names the source repository for
 * img_registry_mount_blob, and may be NULL. Call this again to change it.
 */
void img_registry_enable_push(struct img_registry *r, const char *blob_source_repo);
/** Whether the registry has the blob; also false if the registry can't be reached. */
bool img_registry_has_blob(struct img_registry *r, const char *digest);
/**
 * Asks the registry to mount a blob, that is, to reuse the copy in `blob_source_repo`.
 * Returns false if the blob must be uploaded instead.
 */
bool img_registry_mount_blob(struct img_registry *r, const char *digest);
/**
 * Uploads the contents of `fd` as a blob, in one request. If the registry finds that too large, the
 * blob is sent in chunks.
 */
int img_registry_upload_blob(struct img_registry *r, const char *digest, int fd, uint64_t size,
			     struct sw_error *err) SW_MUST_CHECK;
/** Uploads the `n` bytes at `p` as a manifest. */
int img_registry_upload_manifest(struct img_registry *r, const char *tag_or_digest,
				 const char *media_type, const void *p, size_t n,
				 struct sw_error *err) SW_MUST_CHECK;
