/**
 * Keeps the settings of a container that its spec can't give back as the client wrote them: short
 * mounts, say, become ordinary ones. Tools compare `inspect` with their request, and would replace the
 * container on every run. The text is JSON, shaped like the request (StandaloneContainer.written).
 */
#pragma once

#include <jansson.h>

/** `unread_paths` are the settings that have no effect. The caller frees the result. */
char *written_from_request(const json_t *request, char *const *unread_paths);
/** Returns a copy of `written` with the changes in the request's HostConfig. The caller frees it. */
char *written_after_update(const char *written, const json_t *request);
/** Returns a copy of `written` in which the network's endpoint has these DNSNames. The caller frees it. */
char *written_with_dns_names(const char *written, const char *network, char *const *names);
/** Returns 0 if the client gave no quota, and a negative number if it has lifted the quota. */
json_int_t written_cpu_quota(const char *written);
/** Corrects the result of `inspect`. `written` may be empty. */
void written_restore(json_t *container, const char *written);
/** Adds the settings of endpoints that have no effect to NetworkSettings.Networks. */
void written_restore_endpoints(json_t *networks, const char *written);

/*
 * Services and the cluster keep only single values, such as a duration that was rounded to
 * milliseconds. Each is stored with what the spec then showed in its place, and counts only while
 * the spec still shows that. So a change by another client needs no care.
 */

/**
 * Returns the numbers and flags at `paths` that `shown` does not give back, added to those in
 * `previous`. Returns "" if there never were any. `paths` ends with NULL. The caller frees the result.
 */
char *written_values_from_request(const json_t *request, const json_t *shown,
				  const char *const *paths, const char *previous);
void written_restore_values(json_t *shown, const char *written);
