/**
 * Queries the docker-credential-NAME programs, which store registry credentials for `docker login`.
 * See https://github.com/docker/docker-credential-helpers
 */
#pragma once

/**
 * Asks the helper called `name` for the credentials to use with `server`. Returns "user:password"
 * in base64; the caller frees the result. If the helper fails, this function prints a warning with
 * the helper's output and returns NULL.
 */
char *credential_helper_get(const char *name, const char *server);
