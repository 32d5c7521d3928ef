/**
 * Reads the registry credentials that `docker login` has stored. Docker's config.json is in the
 * directory $DOCKER_CONFIG, or else in ~/.docker. The file either holds the credentials or names a
 * credential helper (credsStore, credHelpers). New credentials are always written to the file. See
 * https://docs.docker.com/reference/cli/docker/login/
 */
#pragma once

#include "base/error.h"

/**
 * Returns the base64-encoded "user:password" for an image's registry, or NULL. The caller frees the
 * result.
 */
char *registry_auth_for_image(const char *image);
/**
 * Like registry_auth_for_image, but takes the registry's host name. If a credential helper fails, a
 * warning is printed.
 */
char *registry_auth_for_host(const char *host);

/**
 * Stores the credentials in config.json, and makes the file readable only by its owner. If `auth`
 * is NULL, the host's credentials are removed.
 */
int registry_auth_save(const char *host, const char *auth, struct sw_error *err) SW_MUST_CHECK;
