/**
 * Finds or makes the path that a project mount has on this node. That is the node's own copy of the
 * path, or a version that never changes, or a place in the stack's directory (workdir.h). For any
 * thread but the loop's.
 */
#pragma once

#include "agent/project/blobs.h"
#include "agent/task/project_use.h"
#include "proto/project.pb-c.h"

struct places;

struct places *places_new(const char *dir, struct blobs *blobs);
void places_free(struct places *p);

struct place_request {
	const Pb__Mount *mount;
	enum project_step step;
	const uint8_t *key; /* NULL unless the mount's tree has been fetched */
	bool is_in_use;     /* a container may have the source mounted */
};

/** Returns SW_EUNAVAIL if the tree is needed, and there is no key. */
int places_prepare(struct places *p, const struct place_request *r, struct project_place *ret,
		   struct sw_error *err) SW_MUST_CHECK;
/** Whether a shared mount's place holds only what the node put there. */
bool places_is_unchanged(struct places *p, const Pb__Mount *m);
/** The tree is read if the request has its key. A stack that has nothing on this node is no error. */
int places_act(struct places *p, const Pb__ProjectSourceRequest *r, const char *tree_id,
	       Pb__ProjectSourceReply *ret, struct sw_error *err) SW_MUST_CHECK;
/** Deletes the versions that are not among `trees`, and were last prepared before `wall_ms`. */
void places_remove_versions(struct places *p, char *const *trees, int64_t wall_ms);
/** Whether anything but empty directories is at the path. */
bool path_has_files(const char *path);
