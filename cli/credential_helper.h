/**
 * Queries the docker-credential-NAME programs, which store registry credentials for `docker login`.
 * See https://github.com/docker/docker-credential-helpers
 */
#pragma once

/**
 * Returns the base64-encoded "user:password" from the helper for this server, or NULL; the caller
 * frees. If the helper fails, its message is shown as a warning.
 */
char *credential_helper_get(const char *name, const char *server);
