/**
 * Compiles seccomp profiles into BPF programs in advance. By default, crun (the OCI runtime)
 * compiles the profile again for every container, which accounts for a third of the container's
 * creation time. To avoid that, we pass crun a compiled profile in an annotation. Other runtimes
 * ignore the annotation, so they get no cache.
 */
#pragma once

#include <jansson.h>

struct rt_seccomp_cache; /* a cache of compiled profiles */

struct rt_seccomp_cache *rt_seccomp_cache_new(void);
void rt_seccomp_cache_free(struct rt_seccomp_cache *cache);

/** The annotation in which crun expects the compiled profile. */
#define RT_SECCOMP_BPF_ANNOTATION "run.oci.seccomp_bpf_data"

/**
 * Compiles `profile` (linux.seccomp in config.json) and returns the BPF program in base64; the
 * caller frees the result. Compiled profiles are cached in `cache`. Returns NULL for an unsupported
 * profile, which the runtime then compiles itself. Thread-safe.
 */
char *rt_seccomp_cache_get(struct rt_seccomp_cache *cache, const json_t *profile);
