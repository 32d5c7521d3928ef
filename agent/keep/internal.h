/* What the files of agent/keep share. All these functions block, and run on a call's thread. */
#pragma once

#include "agent/keep/keep.h"
#include "agent/volume/backup/restic.h"
#include "proto/backup/saved_parts.h"
#include "proto/saved_cluster.pb-c.h"

/** One call's dealings with a repository. */
struct keep_call {
	struct keep_env *env;
	int (*work)(struct keep_call *call, struct sw_error *err);
	ProtobufCMessage *request; /* or the first of a stream; owned */
	struct worker *worker;
	const Pb__BackupTargetSpec *target; /* set by `work` */
	struct saved_list list;
	struct target_turn *turn; /* at the target, until the call ends */
};

/* calls.c */
int keep_send(struct keep_call *call, const Pb__KeptEvent *event,
	      struct sw_error *err) SW_MUST_CHECK;
int keep_report_progress(struct keep_call *call, const char *text,
			 struct sw_error *err) SW_MUST_CHECK;
/**
 * Tells the caller that `what` has failed with `err`, and returns 0 so that the work goes on. If the
 * other parts would fail likewise, it returns err's code instead.
 */
int keep_report_lack(struct keep_call *call, const char *what, struct sw_error *err) SW_MUST_CHECK;
/** Returns "the image NAME". The caller frees it. */
char *keep_describe_image(const Pb__KeptImage *image);
int keep_await_turn(struct keep_call *call, struct sw_error *err) SW_MUST_CHECK;

/* parts.c */
/** Passes a part's whole content to the sink. It is called again after an outage of the target. */
typedef int keep_source_fn(void *arg, img_sink sink, void *sink_arg, struct sw_error *err);

/** Reads call->list. A writer also removes the locks of programs that have died. */
int keep_list_parts(struct keep_call *call, bool will_write, struct sw_error *err) SW_MUST_CHECK;
/** Saves the part, whose `snapshot` is ignored, and adds it to call->list. */
int keep_write_part(struct keep_call *call, const struct saved_part *part, keep_source_fn *source,
		    void *arg, struct sw_error *err) SW_MUST_CHECK;
/** `part` may be NULL, which is an error. The sink may get some bytes even if this fails. */
int keep_read_part(struct keep_call *call, const struct saved_part *part, img_sink sink, void *arg,
		   struct sw_error *err) SW_MUST_CHECK;
/** Reads a part that is one message. The caller frees the message in *ret. */
int keep_read_message(struct keep_call *call, const struct saved_part *part,
		      const ProtobufCMessageDescriptor *type, void *ret,
		      struct sw_error *err) SW_MUST_CHECK;
int keep_remove_parts(struct keep_call *call, char *const *snapshots, bool frees_room,
		      struct sw_error *err) SW_MUST_CHECK;

/* images.c and trees.c: these do nothing if the other side has it already. */
int keep_save_image(struct keep_call *call, const char *origin, const Pb__KeptImage *image,
		    struct sw_error *err) SW_MUST_CHECK;
int keep_load_image(struct keep_call *call, const Pb__KeptImage *image,
		    struct sw_error *err) SW_MUST_CHECK;
int keep_save_tree(struct keep_call *call, const char *origin, const char *tree,
		   struct sw_error *err) SW_MUST_CHECK;
int keep_load_tree(struct keep_call *call, const char *tree, struct sw_error *err) SW_MUST_CHECK;

/* save.c and load.c: the work of the three methods */
int keep_serve_save(struct keep_call *call, struct sw_error *err) SW_MUST_CHECK;
int keep_serve_load(struct keep_call *call, struct sw_error *err) SW_MUST_CHECK;
int keep_serve_state(struct keep_call *call, struct sw_error *err) SW_MUST_CHECK;
