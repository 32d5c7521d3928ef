/**
 * Parses an image's JSON documents (index, manifest and configuration), in the OCI and Docker
 * schema 2 formats. The documents are untrusted, so types, sizes and counts are checked before
 * anything is stored. Does no I/O.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

enum {
	IMG_DOC_MAX_BYTES = 4 << 20, /* maximum size of a document */
	IMG_LAYERS_MAX = 500,        /* overlayfs's limit on the number of lower layers */
	IMG_MANIFESTS_MAX = 1000,    /* maximum number of manifests in an index */
	IMG_LIST_MAX = 4096,         /* maximum length of any list in a configuration */
};

#define IMG_MEDIA_TYPE_OCI_INDEX       "application/vnd.oci.image.index.v1+json"
#define IMG_MEDIA_TYPE_OCI_MANIFEST    "application/vnd.oci.image.manifest.v1+json"
#define IMG_MEDIA_TYPE_OCI_CONFIG      "application/vnd.oci.image.config.v1+json"
#define IMG_MEDIA_TYPE_DOCKER_LIST     "application/vnd.docker.distribution.manifest.list.v2+json"
#define IMG_MEDIA_TYPE_DOCKER_MANIFEST "application/vnd.docker.distribution.manifest.v2+json"
#define IMG_MEDIA_TYPE_DOCKER_CONFIG   "application/vnd.docker.container.image.v1+json"

struct img_platform {
	char *os, *arch, *variant; /* NULL if not given */
};

/** An OCI descriptor: a reference to a blob or a manifest. */
struct img_descriptor {
	char *media_type;
	char *digest;
	int64_t size; /* in bytes */
	struct img_platform platform;
	/*
	 * The image's name, or NULL. It comes from the annotation io.containerd.image.name, or else
	 * from org.opencontainers.image.ref.name.
	 */
	char *ref_name;
};

struct img_index {
	struct img_descriptor *manifests;
	size_t n_manifests;
};

struct img_manifest {
	char *media_type; /* NULL if not given */
	struct img_descriptor config;
	struct img_descriptor *layers;
	size_t n_layers;
};

/** An image's configuration. String lists are NULL-terminated and may be NULL. */
struct img_config {
	struct img_platform platform;
	char *created;          /* an RFC 3339 timestamp, or NULL */
	char *author, *comment; /* empty if not given */
	char **diff_ids;        /* "sha256:…", bottom layer first */
	char **env;
	char **entrypoint;
	char **cmd;
	char **volumes;     /* paths */
	char **ports;       /* "80/tcp" */
	char **labels;      /* "key=value" */
	char **shell;       /* the shell for shell-form commands; NULL means /bin/sh -c */
	char **health_test; /* the value of Healthcheck.Test, or NULL */
	uint64_t health_interval_ms, health_timeout_ms, health_start_period_ms,
		health_start_interval_ms;
	uint32_t health_retries;
	char *user, *workdir, *stop_signal; /* NULL if not given */
};

void img_platform_fini(struct img_platform *p);
void img_descriptor_fini(struct img_descriptor *d);
void img_index_fini(struct img_index *index);
void img_manifest_fini(struct img_manifest *m);
void img_config_fini(struct img_config *config);

int img_descriptor_parse(const void *text, size_t len, struct img_descriptor *ret,
			 struct sw_error *err) SW_MUST_CHECK;
int img_index_parse(const void *text, size_t len, struct img_index *ret,
		    struct sw_error *err) SW_MUST_CHECK;
int img_manifest_parse(const void *text, size_t len, struct img_manifest *ret,
		       struct sw_error *err) SW_MUST_CHECK;
int img_config_parse(const void *text, size_t len, struct img_config *ret,
		     struct sw_error *err) SW_MUST_CHECK;
/** Validates the contents of an oci-layout file. */
int img_check_oci_layout(const void *text, size_t len, struct sw_error *err) SW_MUST_CHECK;

/**
 * Whether the document `text` is an index (in Docker's terms, a manifest list), judging by its
 * media type or its fields.
 */
bool img_is_index(const char *media_type, const void *text, size_t len);

/**
 * Returns the descriptor of the manifest that best matches the platform `target`, or NULL if none
 * matches. The target's variant may be NULL.
 */
const struct img_descriptor *img_index_choose_manifest(const struct img_index *index,
						       const struct img_platform *target);

/** Returns this machine's platform. Its strings are static. */
struct img_platform img_platform_host(void);

/**
 * Accepts the media types of uncompressed, gzip and zstd layers. Returns SW_EUNSUPP for any other
 * type, such as that of an encrypted layer.
 */
int img_check_layer_type(const char *media_type, struct sw_error *err) SW_MUST_CHECK;

/** Whether the manifest describes something other than an image, such as a signature. */
bool img_manifest_is_artifact(const struct img_manifest *m);

struct json_t;
struct json_error_t;
/**
 * Like json_loadb, but reads \u0000 as U+FFFD. An image's history may contain a NUL, which would
 * silently cut a C string short.
 */
struct json_t *img_json_load(const void *text, size_t len, size_t flags,
			     struct json_error_t *error);
