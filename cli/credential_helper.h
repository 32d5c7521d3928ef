/**
 * Queries the docker-credential-NAME programs, which store registry credentials for `docker login`.
 * See https://github.com/docker/docker-credential-helpers
 */
#pragma once

/**
 * Asks the helper called `name` for the server's credentials. Returns the base64-encoded
 * "user:password", which the caller frees. If the helper fails, prints a warning with the helper's
 * output and returns NULL.
 */
char *credential_helper_get(const char *name, const char *server);
