/**
 * Keeps a sealed (unmodifiable) copy of the OCI runtime in memory. The copy is made once and then
 * reused.
 *
 * On every run, the OCI runtime (crun or runc) normally makes a sealed copy of itself and executes
 * the copy, so that containers can't overwrite the installed binary. That step doubles the cost of
 * the `start` and `exec` commands, and thus of every health check. The runtime skips the step if we
 * start it from our own sealed copy.
 */
#pragma once

struct rt_sealed_copy;

/**
 * Copies `program` (a name or a path) into memory, and creates a symbolic link that points to the
 * copy. The link is placed in `directory` and named after the program. The link is valid for as
 * long as this process lives. Returns NULL on failure (no such program, or the kernel can't run
 * programs from memory); the caller should then run the installed program.
 */
struct rt_sealed_copy *rt_sealed_copy_new(const char *program, const char *directory);

/** The path of the symbolic link. Execute this path to run the copy. */
const char *rt_sealed_copy_path(const struct rt_sealed_copy *s);

/** Makes a new copy if an upgrade has replaced the installed program. Thread-safe. */
void rt_sealed_copy_refresh(struct rt_sealed_copy *s);

void rt_sealed_copy_free(struct rt_sealed_copy *s);
