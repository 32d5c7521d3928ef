/**
 * An image registry over plain HTTP that runs in the test's threads and stores what is pushed.
 * Repositories share blobs only through mounts, and every call needs the credentials. Any path
 * below /files/ returns the path itself as content. Reads from the repository "busy" get status
 * 429, with a retry after one minute.
 */
#pragma once

#include <stdint.h>

#define REGISTRY_AUTH "YW5uOnBhc3M=" /* ann:pass */

/** Returns the registry's address, "127.0.0.1:PORT". */
const char *registry_start(void);
/** Cuts off the next download after this many bytes. */
void registry_cut(int64_t after);
/** Counts the requests with this method whose path contains the given text. */
unsigned registry_count(const char *method, const char *part);
void registry_stop(void);
