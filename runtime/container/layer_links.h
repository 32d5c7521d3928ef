/**
 * cAdvisor ignores a container unless it can read LINKS_DIR/LONG_ID/mount-id, which in Docker names the
 * writable layer. LINKS_DIR/LONG_ID is a link to the container's directory, which has that file.
 *
 * A container runs without them, so failures are only logged. These functions block, and do nothing
 * if `links_dir` is NULL.
 */
#pragma once

/** Replaces the link of an earlier container with that ID. `long_id` may be NULL. */
void rt_layer_link_add(const char *links_dir, const char *container_dir, const char *long_id);
/** Leaves the link alone if it leads to another container by now. */
void rt_layer_link_remove(const char *links_dir, const char *container_dir);
