/** String operations on image names, for code that refers to images without pulling them. */
#pragma once

#include <stdbool.h>

/** For ImageLoadRequest.import_as: the imported image gets no name. */
#define IMAGE_NO_NAME "<none>"

/**
 * Returns the host of the image's registry. This is the part of the name before the first slash. If
 * that part does not look like a host, the result is "docker.io". Registry credentials are keyed by
 * this host. The caller frees the result.
 */
char *image_registry_host(const char *image);
/**
 * Expands "app" to "docker.io/library/app:latest", the form in which nodes name their images. Any
 * digest is dropped. The caller frees the result.
 */
char *image_full_name(const char *image);
/**
 * Shortens "docker.io/library/app:latest" to "app:latest", which Docker calls the familiar name.
 * The caller frees the result.
 */
char *image_familiar_name(const char *full_name);
/**
 * Appends the digest to the name, as in "app:latest@sha256:…". A name without a tag gets ":latest".
 * Any digest already in the name is replaced. The caller frees the result.
 */
char *image_pin_to_digest(const char *image, const char *digest);
/** Turns "app:1@sha256:…" into "app@sha256:…", and copies other names. The caller frees the result. */
char *image_without_ignored_tag(const char *image);
/** Whether the name includes a digest. */
bool image_is_pinned(const char *image);
/**
 * Returns the name as it is shown in lists. The digest is dropped if the name also has a tag. The
 * caller frees the result.
 */
char *image_display_name(const char *image);
/** Whether `a` and `b` refer to the same repository and tag, ignoring digests. */
bool image_equal_ignoring_digest(const char *a, const char *b);
/** Whether a shell pattern matches the name. The pattern may leave out the tag and digest. */
bool image_matches(const char *image, const char *pattern);
/**
 * Extracts the host from a registry URL, whose scheme is optional. For Docker Hub and for an empty
 * URL, the host is "docker.io". The caller frees the result.
 */
char *image_host_from_registry_url(const char *url);
/** Whether the text has the form "linux/arm64", and is short and plain enough to store and show. */
bool image_platform_is_valid(const char *platform);
