/**
 * An image registry that runs on threads of the test process. It speaks plain HTTP, and stores
 * whatever is pushed. Repositories share blobs only through cross-repository mounts. Requests need
 * the credentials REGISTRY_AUTH, except below /files/, where the response is the requested path
 * itself. Reads from the repository "busy" get status 429, with a Retry-After of one minute.
 */
#pragma once

#include <stdint.h>

#define REGISTRY_AUTH "YW5uOnBhc3M=" /* ann:pass */

/** Returns the registry's address, "127.0.0.1:PORT". */
const char *registry_start(void);
/** Cuts off the next blob response that exceeds `after_bytes`: sends that much, then hangs up. */
void registry_cut_off_next_blob(int64_t after_bytes);
/** Counts the requests with this method whose path contains `substring`. */
unsigned registry_count_requests(const char *method, const char *substring);
void registry_stop(void);
