/**
 * An image registry that runs in background threads of the test process. It speaks plain HTTP, and
 * stores whatever is pushed. Repositories share blobs only through cross-repository mounts.
 * Requests must carry the credentials in REGISTRY_AUTH. Paths under /files/ are an exception: they
 * need no credentials, and the response just echoes the path. Reads from the repository "busy" get
 * status 429, with a Retry-After of one minute.
 */
#pragma once

#include <stdint.h>

#define REGISTRY_AUTH "YW5uOnBhc3M=" /* "ann:pass" in base64 */

/** Returns the registry's address, "127.0.0.1:PORT". */
const char *registry_start(void);
/**
 * Cuts off the next blob response that is longer than `after_bytes`: the registry sends that many
 * bytes and then hangs up. Later responses are not affected.
 */
void registry_cut_off_next_blob(int64_t after_bytes);
/** Counts the requests with this method whose path contains `substring`. */
unsigned registry_count_requests(const char *method, const char *substring);
void registry_stop(void);
