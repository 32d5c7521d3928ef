/** Answers an operator's questions about the node's copy of a source, and acts on that copy. */
#pragma once

#include "agent/project/blobs.h"
#include "agent/project/workdir.h"

/** `paths` has the hash of each path that the project has now (entry_path_hash); it is sorted here. */
int actions_run(struct workdir *w, struct blobs *blobs, const Pb__ProjectSourceRequest *r,
		ProtobufCBinaryData *paths, Pb__ProjectSourceReply *ret,
		struct sw_error *err) SW_MUST_CHECK;
